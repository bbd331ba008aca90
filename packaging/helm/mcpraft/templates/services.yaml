{{- $name := include "mcpraft.name" . -}}
# The Service for clients. It routes to ready pods, and any pod can serve any session.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name | quote }}
  labels: {{- include "mcpraft.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "mcpraft.labels" . | nindent 4 }}
  ports:
    - {name: mcp, port: {{ include "mcpraft.servicePort" . }}, targetPort: mcp}
    {{- if include "mcpraft.serviceHasAdmin" . }}
    - {name: admin, port: 7441, targetPort: admin}
    {{- end }}
    {{- with include "mcpraft.tcpPort" . }}
    - {name: tcp, port: {{ . }}, targetPort: tcp}
    {{- end }}
---
# A DNS name for each pod, ready or not. Nodes use it to find their peers, and Prometheus uses it to
# scrape unhealthy nodes too.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    {{- include "mcpraft.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "mcpraft.labels" . | nindent 4 }}
  ports:
    - {name: peer, port: 7442, targetPort: peer}
    - {name: admin, port: 7441, targetPort: admin}
