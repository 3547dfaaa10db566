# Run in the repository root: docker build -f deploy/image/Dockerfile -t quorlite:VERSION .
ARG BASE=docker.io/library/node:26-slim
FROM ${BASE} AS build
WORKDIR /src
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
RUN node scripts/build.mjs --no-check
RUN sh deploy/image/assemble.sh rootfs && mkdir -p volume/data

FROM scratch
COPY --from=build /src/rootfs /
COPY --from=build --chown=65532:65532 /src/volume /
USER 65532:65532
WORKDIR /data
ENV PATH=/usr/bin QUORLITE_LISTEN=[::]:4001 QUORLITE_DATA_DIR=/data/node TMPDIR=/data
VOLUME /data
EXPOSE 4001
ENTRYPOINT ["quorlite"]
CMD ["serve"]
