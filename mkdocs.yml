# The manual's site. `make docs` builds it with Zensical, which reads this MkDocs format.
site_name: mcs
site_description: A multi-cluster scheduler for Kubernetes

theme:
  # System fonts keep the site from loading anything from other hosts.
  font: false
  icon:
    logo: lucide/network
  features:
    - navigation.footer
    - navigation.indexes
    - navigation.path
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: lucide/moon, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: lucide/sun, name: Switch to light mode}

validation:
  invalid_links: true
  invalid_link_anchors: true

# Only syntax that GitHub renders too is enabled, so that pages read the same in the repository.
markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # Anchors must be the same as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Overview:
      - README.md
      - overview/limitations.md
      - overview/comparison.md
  - Getting started:
      - getting-started/quickstart.md
  - Concepts:
      - concepts/how-it-works.md
      - concepts/scheduling.md
      - concepts/failures.md
      - concepts/glossary.md
  - Installation:
      - installation/requirements.md
      - installation/mcs-install.md
      - installation/helm.md
      - installation/clouds.md
      - installation/nats.md
      - installation/high-availability.md
      - installation/upgrade.md
  - Running workloads:
      - workloads/jobs-and-deployments.md
      - workloads/gpus.md
      - workloads/choose-clusters.md
      - workloads/gang-scheduling.md
      - workloads/priority-and-preemption.md
      - workloads/check-capacity.md
      - workloads/kubectl.md
      - workloads/services.md
      - workloads/identity.md
      - workloads/storage-and-secrets.md
      - workloads/volumes.md
      - workloads/remote-pods.md
      - workloads/compatibility.md
      - workloads/recipes/machine-learning.md
      - workloads/recipes/workflows.md
      - workloads/recipes/ci.md
  - Administration:
      - administration/clusters.md
      - administration/multi-tenancy.md
      - administration/fair-sharing.md
      - administration/quotas.md
      - administration/autoscaling.md
      - administration/change-settings.md
      - administration/certificates.md
      - administration/backup.md
  - Observability:
      - observability/inspect.md
      - observability/web-ui.md
      - observability/auditing.md
      - observability/usage.md
      - observability/metrics-and-alerts.md
      - observability/capacity-planning.md
  - Troubleshooting:
      - troubleshooting/README.md
      - troubleshooting/switch-off.md
      - troubleshooting/pending-pods.md
      - troubleshooting/remote-pods.md
      - troubleshooting/lost-cluster.md
      - troubleshooting/nats.md
      - troubleshooting/alerts.md
  - Security:
      - security/threat-model.md
      - security/rbac.md
  - Reference:
      - reference/cli.md
      - reference/annotations.md
      - reference/settings.md
      - reference/helm-values.md
      - reference/tenancy-policy.md
      - reference/permissions.md
      - reference/scheduling-rules.md
      - reference/pod-differences.md
      - reference/limits.md
      - reference/ask-kinds.md
      - reference/times.md
      - reference/metrics.md
      - reference/python-api.md
      - reference/events.md
      - reference/formats.md
      - reference/internal-terms.md
      - reference/older-forms.md
      - reference/performance.md
      - reference/conformance.md
      - reference/release-notes.md
  - Contributing:
      - contributing/README.md
      - contributing/architecture.md
      - contributing/tests.md
      - contributing/simulator.md
      - contributing/security-tests.md
      - contributing/benchmarks.md
      - contributing/extending.md
      - contributing/writing-a-policy.md
      - contributing/documentation.md
      - contributing/releasing.md
      - contributing/decisions/README.md
