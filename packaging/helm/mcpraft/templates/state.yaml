{{- /* The name is constant and the pods do not use subPath, so the kubelet updates the file in running pods. */}}
{{- if include "mcpraft.hasState" . }}
{{- $text := "" }}
{{- if kindIs "string" .Values.state }}
  {{- $text = .Values.state }}
{{- else }}
  {{- range .Values.state }}
    {{- $text = print $text "---\n" (toYaml .) "\n" }}
  {{- end }}
  {{- /* Helm has read the key on as a Boolean. No other key with a list can have become "true". */}}
  {{- $text = regexReplaceAll "(?m)^([ -]+)\"true\":(\n +- )" $text "${1}\"on\":${2}" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "mcpraft.name" . }}-state
  labels: {{- include "mcpraft.labels" . | nindent 4 }}
{{- /* A node accepts an empty directory, but rejects a file without documents. */}}
{{- if regexReplaceAll "(?m)^---|#.*" $text "" | trim }}
data: {{- dict "state.yaml" $text | toYaml | nindent 2 }}
{{- end }}
{{- end }}
