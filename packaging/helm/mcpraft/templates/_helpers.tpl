{{/* "mcpraft cluster cert secret" depends on these names: NAME, NAME-peers, NAME-0. */}}
{{- define "mcpraft.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* These labels omit the version because they select pods and label volumes, and both are immutable. */}}
{{- define "mcpraft.labels" -}}
app.kubernetes.io/name: mcpraft
app.kubernetes.io/instance: {{ include "mcpraft.name" . | quote }}
{{- end }}

{{/* The configuration shared by all nodes. Per-node settings are environment variables. */}}
{{- define "mcpraft.config" -}}
{{- mergeOverwrite (include "mcpraft.ownConfig" . | fromYaml) (include "mcpraft.podIssuer" . | fromYaml) (deepCopy (.Values.config | default dict)) | toYaml }}
{{- end }}

{{/* Each configuration has its own ConfigMap, so an upgrade never changes the file of an existing pod. */}}
{{- define "mcpraft.configMap" -}}
{{ include "mcpraft.name" . }}-config-{{ include "mcpraft.config" . | sha256sum | trunc 10 }}
{{- end }}

{{- define "mcpraft.ownConfig" -}}
{{- $name := include "mcpraft.name" . -}}
# Existing volumes have their data in this subdirectory, so the path must not change.
node: {data_dir: /var/lib/mcpraft/data}
cluster:
  name: {{ $name | quote }}
  bootstrap_expect: {{ .Values.replicas }}
  join:
    {{- range until (int .Values.replicas) }}
    - {{ $name }}-{{ . }}.{{ $name }}-peers:7442
    {{- end }}
listen:
  mcp: {addr: ":7440", tls: node}
  admin: {addr: ":7441", tls: node}
  peer: {addr: ":7442", tls: node}
auth:
  bootstrap_token_file: /etc/mcpraft/token
  {{- if not ((.Values.config).keys).root }}
  key_file: /etc/mcpraft/keys
  {{- end }}
  {{- with merge dict (.Values.scimSecrets | default dict) (.Values.loginKeySecrets | default dict) }}
  issuers:
    {{- range $issuer, $_ := . }}
    {{ quote $issuer }}:
      {{- if hasKey ($.Values.scimSecrets | default dict) $issuer }}
      scim: {token_file: {{ printf "/etc/mcpraft/%s.scim.secret" $issuer | quote }} }
      {{- end }}
      {{- if hasKey ($.Values.loginKeySecrets | default dict) $issuer }}
      login: {private_key_file: {{ printf "/etc/mcpraft/%s.login.pem" $issuer | quote }} }
      {{- end }}
    {{- end }}
  {{- end }}
{{- with .Values.packages }}
upstreams:
  commands:
    packages:
      packages: {{ toJson . }}
      sandbox: {network: ["*"], allow_partial: true}
{{- end }}
shutdown: {drain: {{ .Values.drainSeconds }}s}
{{- if or (include "mcpraft.hasState" .) .Values.stateSecrets }}
state:
  {{- if include "mcpraft.hasState" . }}
  dir: /etc/mcpraft-state/documents
  {{- end }}
  {{- if .Values.stateSecrets }}
  secrets_dir: /etc/mcpraft-state/secrets
  {{- end }}
{{- end }}
{{- end }}

{{/* The issuer of the cluster's pods. Every service account is allowed to read its keys. */}}
{{- define "mcpraft.podIssuer" -}}
{{- with .Values.podIssuer }}
{{- $service := printf "https://%s.%s.svc:%s" (include "mcpraft.name" $) $.Release.Namespace (include "mcpraft.servicePort" $) }}
auth:
  issuers:
    pods:
      issuer: {{ quote . }}
      jwks_url: https://kubernetes.default.svc/openid/v1/jwks
      jwks_token_file: /etc/mcpraft/kubernetes.token
      jwks_ca_file: /etc/mcpraft/kubernetes.crt
      audience: [{{ (($.Values.config).auth).public_url | default $service | trimSuffix "/" | quote }}]
      advertise: false
      claims: {groups: kubernetes.io.namespace}
{{- end }}
{{- end }}

{{/* "true" if state is a list or a string, even an empty one, so that the first document restarts no pod. */}}
{{- define "mcpraft.hasState" -}}
{{ if or (kindIs "slice" .Values.state) (kindIs "string" .Values.state) }}true{{ end }}
{{- end }}

{{/* Returns http or https. Takes (list $ "mcp") or (list $ "admin"). */}}
{{- define "mcpraft.scheme" -}}
{{ dig "listen" (last .) "tls" "" (include "mcpraft.config" (first .) | fromYaml) | toString | eq "off" | ternary "http" "https" }}
{{- end }}

{{/* The port for MCP over TCP, or empty if that listener is disabled. */}}
{{- define "mcpraft.tcpPort" -}}
{{ dig "listen" "tcp" "addr" "" (include "mcpraft.config" . | fromYaml) | splitList ":" | last }}
{{- end }}

{{/* The MCP port of the client Service. helm upgrade --reuse-values from an earlier chart has no value. */}}
{{- define "mcpraft.servicePort" -}}
{{ .Values.service.port | default 7440 | int }}
{{- end }}

{{/* "true" if the client Service has the admin port. An upgrade neither exposes nor withdraws it by default. */}}
{{- define "mcpraft.serviceHasAdmin" -}}
{{- if kindIs "bool" .Values.service.admin }}
  {{- if .Values.service.admin }}true{{ end }}
{{- else if eq (.Values.service.type | default "ClusterIP") "ClusterIP" }}true
{{- else }}
  {{- $installed := lookup "v1" "Service" .Release.Namespace (include "mcpraft.name" .) }}
  {{- if has (dig "spec" "type" "" $installed) (list "NodePort" "LoadBalancer") }}
    {{- range $installed.spec.ports }}{{ if eq (toString .name) "admin" }}true{{ end }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* "true" if the pod has the condition Ready. */}}
{{- define "mcpraft.isReady" -}}
{{- range dig "status" "conditions" list . }}{{ if and (eq .type "Ready") (eq .status "True") }}true{{ end }}{{ end }}
{{- end }}

{{/* "true" if the command, given as a string, recovers the cluster for this node in its data directory. */}}
{{- define "mcpraft.recovers" -}}
{{- $recovery := regexMatch "^(offline force-new-cluster|pitr restore|snapshot restore) " . }}
{{- $diverted := regexMatch " (--dry-run|--into|--data-dir|--node|--help|-h)|node\\.(data_dir|name)" . }}
{{- if and $recovery (not $diverted) }}true{{ end }}
{{- end }}

{{/* "true" if repair.args would be a recovery without its one --into, which names a directory in /tmp. */}}
{{- define "mcpraft.isTrial" -}}
{{- $parts := regexSplit " --into[ =]/tmp/[^ ]+" (join " " .Values.repair.args) -1 }}
{{- if eq (len $parts) 2 }}{{ include "mcpraft.recovers" (join "" $parts) }}{{ end }}
{{- end }}

{{/*
The claims that must be deleted after repair.args has succeeded, including those of removed nodes.
Empty unless the command recovers the cluster in the node's data directory.
*/}}
{{- define "mcpraft.obsoleteClaims" -}}
{{- if include "mcpraft.recovers" (join " " .Values.repair.args) }}
  {{- $claims := list }}
  {{- range without (until 5) (int .Values.repair.pod) }}
    {{- $claims = append $claims (printf "data-%s-%d" (include "mcpraft.name" $) .) }}
  {{- end }}
  {{- join " " $claims }}
{{- end }}
{{- end }}

{{- define "mcpraft.secretCommand" -}}
mcpraft cluster cert secret --name {{ include "mcpraft.name" . }} --namespace {{ .Release.Namespace }} --nodes {{ .Values.replicas }} | kubectl apply -f -
{{- end }}
