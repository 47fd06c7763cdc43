{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
{{- if has "target" .Values.agent.roles }}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: delegatesets.{{ .Values.domain }}
spec:
  group: {{ .Values.domain | quote }}
  scope: Namespaced
  names:
    kind: DelegateSet
    plural: delegatesets
    singular: delegateset
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: The pods that run in this cluster for a workload of another cluster. mcs maintains
          this object so that PodDisruptionBudgets can count these pods.
        properties:
          spec:
            type: object
            properties:
              cluster:
                type: string
              workload:
                type: string
              replicas:
                type: integer
                format: int32
                minimum: 0
          status:
            type: object
            properties:
              replicas:
                type: integer
                format: int32
                minimum: 0
    subresources:
      scale:
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
    additionalPrinterColumns:
    - name: Cluster
      type: string
      jsonPath: .spec.cluster
      description: The source cluster
    - name: Workload
      type: string
      jsonPath: .spec.workload
      description: The workload in the source cluster
    - name: Replicas
      type: integer
      jsonPath: .spec.replicas
      description: The desired number of pods in this cluster
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: The age of the DelegateSet
{{- end }}
{{- end }}
