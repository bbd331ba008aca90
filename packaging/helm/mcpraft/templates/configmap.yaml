apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "mcpraft.name" . | quote }}
  labels: {{- include "mcpraft.labels" . | nindent 4 }}
data:
  mcpraft.yaml: |
    {{- include "mcpraft.config" . | nindent 4 }}
