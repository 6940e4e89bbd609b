# shellcheck shell=bash
# The application brings its own ioredis, since ioredis 4 can drop a command when it reconnects.
npm install --silent --prefix . --ignore-scripts --no-audit --no-fund "node-resque@$1" ioredis@6.2.0
mkdir bin
install "$2/reviews.mjs" bin/reviews.mjs
