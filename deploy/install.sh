#!/bin/sh
# Installs and starts a node under systemd. See docs/operating/deployment.md.
set -eu
usage='usage: install.sh drafty.js NODE_FOLDER'
bundle=${1:?$usage}
folder=${2:?$usage}
units=$(dirname "$0")

id drafty >/dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin drafty
install -m 644 "$bundle" /usr/local/lib/drafty.js
install -d -m 700 /etc/drafty
cp -r "$folder/cluster.toml" "$folder/node" "$folder/tokens.toml" "$folder/tls" /etc/drafty/
chown -R drafty:drafty /etc/drafty
chmod -R go= /etc/drafty
install -m 644 "$units"/drafty*.service "$units/drafty-backup.timer" /etc/systemd/system/
systemctl daemon-reload
systemctl enable --now drafty
