# Publishes the commit of a version tag. docs/development/releases.md describes the setup.
# Jobs that run dependencies can only read the repository. Jobs that can publish install none.
name: Release
on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']
permissions: {}
concurrency:
  group: release
  cancel-in-progress: false
defaults:
  run:
    shell: bash
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          # The upgrade tests build the newest release from the history.
          fetch-depth: 0
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - run: sudo apt-get update && sudo apt-get install --yes sqlite3 prometheus
      - run: npm ci
      - run: npm test
      - run: npm run check
      - run: npm run test:ci -- --built

  campaigns:
    permissions:
      contents: read
    uses: ./.github/workflows/campaigns.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    outputs:
      version: ${{ steps.release.outputs.version }}
      image: ${{ steps.release.outputs.image }}
      imageUser: ${{ steps.release.outputs.imageUser }}
      siteUrl: ${{ steps.release.outputs.siteUrl }}
      siteArtifact: site-${{ github.run_attempt }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - uses: denoland/setup-deno@667a34cdef165d8d2b2e98dde39547c9daac7282 # v2.0.4
        with:
          deno-version: 2.9.9
      - run: npm ci --ignore-scripts
      - id: release
        run: npm run release -- --check
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: package
          path: dist/release
          if-no-files-found: error
          overwrite: true
      - name: Build the site
        env:
          BASE: ${{ steps.release.outputs.siteBase }}
          QUORLITE_SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}
        run: npm run docs -- --base "$BASE"
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          # The deployment fails if two attempts have used the same name.
          name: site-${{ github.run_attempt }}
          path: scripts/site/dist/html
          # An approval of the environment may take longer than the default of one day.
          retention-days: 30

  build-image:
    needs: build
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - name: Build the image
        env:
          VERSION: ${{ needs.build.outputs.version }}
          ARCH: ${{ matrix.arch }}
        run: |
          docker build --file deploy/image/Dockerfile --tag quorlite \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --label "org.opencontainers.image.revision=$GITHUB_SHA" \
            --label "org.opencontainers.image.version=$VERSION" .
          docker run --rm --network none quorlite --version | grep --fixed-strings "$VERSION"
          docker save --output "$RUNNER_TEMP/$ARCH.tar" quorlite
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: image-${{ matrix.arch }}
          path: ${{ runner.temp }}/${{ matrix.arch }}.tar
          if-no-files-found: error
          overwrite: true

  packages:
    needs: [test, campaigns, build, build-image]
    runs-on: ubuntu-24.04
    # The script waits up to an hour for npm to list the version.
    timeout-minutes: 90
    environment: release
    permissions:
      contents: read
      id-token: write # npm and JSR accept it in place of a token, and it signs the provenance
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      # Trusted publishing needs npm 11.5.1 or later, which comes with Node.js 26.
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - uses: denoland/setup-deno@667a34cdef165d8d2b2e98dde39547c9daac7282 # v2.0.4
        with:
          deno-version: 2.9.9
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: package
          path: dist/release
      - run: node scripts/release/publish.mjs

  image:
    needs: [build, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      id-token: write # signs the provenance
      attestations: write # stores it
      packages: write # pushes to ghcr.io
    env:
      IMAGE: ${{ needs.build.outputs.image }}
      VERSION: ${{ needs.build.outputs.version }}
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: image-*
          merge-multiple: true
      - name: Push the image
        id: push
        env:
          IMAGE_USER: ${{ needs.build.outputs.imageUser }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN || (startsWith(env.IMAGE, 'ghcr.io/') && github.token) || '' }}
        run: |
          : "${IMAGE_TOKEN:?is not set. Add this secret to the environment named release, and run this job again}"
          docker login "${IMAGE%%/*}" --username "$IMAGE_USER" --password-stdin <<<"$IMAGE_TOKEN"
          for arch in amd64 arm64; do
            docker load --input "$arch.tar"
            docker tag quorlite "$IMAGE:$VERSION-$arch"
            docker push "$IMAGE:$VERSION-$arch"
          done
          docker buildx imagetools create --tag "$IMAGE:$VERSION" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"
          digest=$(docker buildx imagetools inspect "$IMAGE:$VERSION" --format '{{json .Manifest}}' | jq --exit-status --raw-output .digest)
          echo "digest=$digest" >>"$GITHUB_OUTPUT"
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.push.outputs.digest }}
          push-to-registry: true
          create-storage-record: false

  site:
    # The manual describes this release, so it goes online last.
    needs: [build, packages, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment:
      name: github-pages
      url: ${{ needs.build.outputs.siteUrl }}
    permissions:
      pages: write
      id-token: write # proves to GitHub Pages which tag is deployed
    steps:
      - uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
        with:
          artifact_name: ${{ needs.build.outputs.siteArtifact }}
