apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "mcpraft.name" . | quote }}
  labels: {{- include "mcpraft.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "mcpraft.labels" . | nindent 6 }}
