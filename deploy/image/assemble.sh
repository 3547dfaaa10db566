#!/bin/sh
# Copies the files of the image into a directory: Quorlite, Node.js and their libraries, without a shell or package manager.
# Run it in a checkout after building.
set -eu
root=${1:?usage: assemble.sh DIRECTORY}
app=$root/opt/quorlite
mkdir -p "$app" "$root/usr/bin" "$root/etc"

cp -R --parents package.json LICENSE dist/node dist/wasm dist/browser/sqlite3-cold.wasm dist/console "$app"
packages=$(npm ls --omit=dev --all --parseable)
echo "$packages" | sed 1d | while read -r package; do
  cp -R --parents "${package#"$(pwd -P)"/}" "$app"
done
find "$app" -type f \( -name '*.map' -o -name '*.ts' -o -name '*.[cm]ts' \) -delete
ln -s /opt/quorlite/dist/node/quorlite.js "$root/usr/bin/quorlite"

# env starts the command. flock prevents two containers from using the same volume.
node=$(node -p process.execPath)
for program in "$node" "$(command -v env)" "$(command -v flock)"; do
  cp "$program" "$root/usr/bin/"
  ldd "$program" | grep -o '/[^ ]*' | xargs cp --parents -t "$root"
done
# The loader needs its cache for a library outside the default directories.
if [ -f /etc/ld.so.cache ]; then cp /etc/ld.so.cache "$root/etc/"; fi
for licence in "${node%/bin/node}/LICENSE" /usr/share/doc/libc6/copyright /usr/share/doc/libstdc++6/copyright \
  /usr/share/doc/coreutils/copyright /usr/share/doc/util-linux/copyright; do
  if [ -f "$licence" ]; then install -D -m 644 "$licence" "$root$licence"; fi
done

echo 'quorlite:x:65532:65532::/data:/sbin/nologin' >"$root/etc/passwd"
echo 'quorlite:x:65532:' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
chmod -R a+rX,go-w "$root"
