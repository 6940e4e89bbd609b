# shellcheck shell=bash
# A release that has no wheel for this Python is installed without its C extensions.
AIOHTTP_NO_EXTENSIONS=1 python_packages "aiohttp==$1"
