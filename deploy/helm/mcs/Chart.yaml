apiVersion: v2
name: mcs
description: 'Multi-cluster scheduler for Kubernetes: agent, scheduler and web UI'
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: '>=1.30.0-0'
