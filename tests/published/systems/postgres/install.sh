# shellcheck shell=bash
conda_package postgresql "$1"
python_packages psycopg2-binary==2.9.10
