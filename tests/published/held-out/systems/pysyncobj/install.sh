# shellcheck shell=bash
python_packages "pysyncobj==$1"
