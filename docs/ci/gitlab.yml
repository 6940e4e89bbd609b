# Runs every plan in plans/ for merge requests and the default branch. A scheduled pipeline runs them with many seeds, in
# four parts.
#
# Copy this file to .gitlab-ci.yml, and set two CI/CD variables:
#   PAXOSCTL_REPOSITORY  the Git URL of paxosctl
#   PAXOSCTL_COMMIT      the commit to install
#
# The jobs that run plans need a runner with the tag `privileged`, and with this in its config.toml:
#   [runners.docker]
#     privileged = true
workflow:
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH

stages: [install, test, verdict]

variables:
  # Seeds per plan in a scheduled pipeline, over all parts.
  RUNS: "40"

default:
  image: rust:1-bookworm

install:
  stage: install
  cache:
    key: paxosctl-bookworm-$PAXOSCTL_COMMIT
    paths: [.tools]
  script:
    - test -x .tools/bin/paxosctl || cargo install --locked --root .tools --git "${PAXOSCTL_REPOSITORY:?}" --rev "${PAXOSCTL_COMMIT:?}"
  artifacts:
    paths: [.tools/bin/paxosctl]
    expire_in: 1 day

.runs-plans:
  stage: test
  tags: [privileged]
  before_script:
    - export PATH="$CI_PROJECT_DIR/.tools/bin:$PATH"
    # Replace this line with the one that builds or installs your servers.
    - apt-get update && apt-get install -y etcd-server

plans:
  extends: .runs-plans
  rules:
    - if: $CI_PIPELINE_SOURCE != "schedule"
  script:
    - paxosctl run plans/*.yaml --out runs --report table --report junit=reports/junit.xml --report html=reports/index.html
  artifacts:
    when: always
    paths: [reports, runs]
    reports:
      junit: reports/junit.xml

shard:
  extends: .runs-plans
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  parallel: 4
  script:
    # All parts need the same first seed. The pipeline number gives each pipeline its own seeds.
    - paxosctl run plans/*.yaml --runs "$RUNS" --seed "$((CI_PIPELINE_IID * RUNS))" --shard auto --out parts
  artifacts:
    when: always
    paths: [parts]

verdict:
  stage: verdict
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
      when: always
  before_script:
    - export PATH="$CI_PROJECT_DIR/.tools/bin:$PATH"
  script:
    - paxosctl report merge parts --report junit=reports/junit.xml --report markdown=reports/summary.md --report html=reports/index.html
  artifacts:
    when: always
    # The HTML report links to the saved runs in parts/.
    paths: [reports, parts]
    reports:
      junit: reports/junit.xml
