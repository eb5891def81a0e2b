#!/bin/sh
# Installs and starts a node under systemd, or updates its program and units.
# See docs/operating/deployment.md#systemd.
set -eu
usage='usage: install.sh EXECUTABLE NODE_FOLDER'
program=${1:?$usage}
folder=${2:?$usage}
units=$(dirname "$0")

id drafty >/dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin drafty
# Try the program as the unit will run it, before it replaces one that works. --version would not start Deno.
candidate=/usr/local/bin/drafty.new
trap 'rm -f "$candidate"' EXIT
install -m 755 "$program" "$candidate"
systemd-run --quiet --wait --pipe --collect --uid=drafty -p ProtectHome=yes -p PrivateTmp=yes \
  -E DENO_DIR=/tmp/deno "$candidate" help </dev/null >/dev/null || {
  echo "install.sh: cannot run $program as a service; use this platform's executable, or put deno in /usr/local/bin for a script build" >&2
  exit 1
}
mv "$candidate" /usr/local/bin/drafty
install -d -m 700 /etc/drafty
# Installed files may hold rotated tokens and certificates. Copying resets timestamps, so those cannot tell which is newer.
for name in cluster.toml node tokens.toml tls; do
  if [ ! -e "/etc/drafty/$name" ]; then
    cp -r "$folder/$name" /etc/drafty/
  elif ! diff -r "$folder/$name" "/etc/drafty/$name" >/dev/null 2>&1; then
    echo "kept /etc/drafty/$name, which differs from $folder/$name" >&2
  fi
done
chown -R drafty:drafty /etc/drafty
chmod -R go= /etc/drafty
install -m 644 "$units"/drafty*.service "$units/drafty-backup.timer" /etc/systemd/system/
systemctl daemon-reload
systemctl enable --now drafty
# systemd reports success before the node has read its configuration or opened its ports.
sleep 3
if systemctl is-failed --quiet drafty; then
  echo "install.sh: the node is installed, but did not start; see journalctl -u drafty -p err" >&2
  exit 1
fi
