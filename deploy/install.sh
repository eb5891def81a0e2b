#!/bin/sh
# Installs and starts a node under systemd, or updates its program and units. See docs/operating/deployment.md.
set -eu
usage='usage: install.sh drafty.js NODE_FOLDER'
bundle=${1:?$usage}
folder=${2:?$usage}
units=$(dirname "$0")

id drafty >/dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin drafty
install -m 644 "$bundle" /usr/local/lib/drafty.js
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
