FROM docker.io/library/node:26-slim
WORKDIR /app
COPY package*.json quorlite.tgz ./
RUN npm install --omit=dev --ignore-scripts --no-audit --no-fund
COPY app.js ./
USER 1000:1000
ENV HOST=0.0.0.0 PORT=3000 NODE_LISTEN=[::]:4001 QUORLITE_TLS=auto TMPDIR=/data
# Not npm start: the application itself must receive SIGTERM.
CMD ["node", "app.js"]
