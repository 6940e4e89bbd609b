# shellcheck shell=bash
conda_package redis-server "$1"
mkdir previous
(cd previous && conda_package redis-server 7.0.12)
ln -s "$PWD/previous/bin/redis-server" bin/redis-server-previous
