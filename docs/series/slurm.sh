#!/bin/sh
# In a directory that all machines share:
#   sbatch --wait slurm.sh
#   paxosctl report merge parts --report html=night.html
# To repeat one part: sbatch --wait --array=3 slurm.sh
#SBATCH --job-name=paxosctl
#SBATCH --array=1-4
paxosctl run --sim random --runs 1000 --seed 1 --shard auto/4 --out parts
