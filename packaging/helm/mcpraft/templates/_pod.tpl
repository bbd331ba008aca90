{{/* Definitions shared by the node pods and the repair pod. */}}

{{- define "mcpraft.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # a Service named mcpraft-a--b would set a variable that a node reads
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "serviceAccountName" "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
{{- with get $.Values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- with .Values.extraInitContainers }}
initContainers: {{- include "mcpraft.extraContainers" . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "mcpraft.securityContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* Takes a list of containers. The default keeps the pod within the restricted Pod Security Standard. */}}
{{- define "mcpraft.extraContainers" -}}
{{- $containers := deepCopy . }}
{{- range $containers }}
{{- $_ := set . "securityContext" (.securityContext | default (include "mcpraft.securityContext" . | fromYaml)) }}
{{- end }}
{{- toYaml $containers }}
{{- end }}

{{- define "mcpraft.container" -}}
{{- $image := .Values.image -}}
name: mcpraft
{{- if $image.digest }}
image: {{ $image.repository }}@{{ $image.digest }}
{{- else if or $image.runtimes .Values.packages }}
image: {{ $image.repository }}:{{ $image.tag | default .Chart.AppVersion | trimSuffix "-runtimes" }}-runtimes
{{- else }}
image: {{ $image.repository }}:{{ $image.tag | default .Chart.AppVersion }}
{{- end }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{- include "mcpraft.securityContext" . | nindent 2 }}
resources: {{- toYaml .Values.resources | nindent 2 }}
volumeMounts:
  - {name: data, mountPath: /var/lib/mcpraft}
  - {name: etc, mountPath: /etc/mcpraft, readOnly: true}
  - {name: home, mountPath: /var/cache/mcpraft}
  - {name: tmp, mountPath: /tmp}
  {{- if include "mcpraft.hasState" . }}
  - {name: mcpraft-state, mountPath: /etc/mcpraft-state/documents, readOnly: true}
  {{- end }}
  {{- range $i, $secret := .Values.stateSecrets | default list | sortAlpha }}
  - {name: mcpraft-state-secret-{{ $i }}, mountPath: /etc/mcpraft-state/secrets/{{ $secret }}, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* Must follow the variable POD. These are variables, not flags, so that commands run with "kubectl exec" see the same configuration. */}}
{{- define "mcpraft.env" -}}
{{- $name := include "mcpraft.name" . -}}
- {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
- {name: MCPRAFT_NODE__NAME, value: $(POD)}
- {name: MCPRAFT_LISTEN__PEER__ADVERTISE, value: "$(POD).{{ $name }}-peers:7442"}
- {name: MCPRAFT_LISTEN__ADMIN__ADVERTISE, value: "$(POD).{{ $name }}-peers.$(NAMESPACE).svc:7441"}
- {name: MCPRAFT_LISTEN__MCP__ADVERTISE, value: "{{ $name }}.$(NAMESPACE).svc:{{ include "mcpraft.servicePort" . }}"}
- {name: MCPRAFT_TLS__PROFILES__NODE__CERT_FILE, value: /etc/mcpraft/$(POD).crt}
- {name: MCPRAFT_TLS__PROFILES__NODE__KEY_FILE, value: /etc/mcpraft/$(POD).key}
- {name: MCPRAFT_TLS__PROFILES__NODE__CA_FILE, value: /etc/mcpraft/ca.crt}
- {name: MCPRAFT_TOKEN_FILE, value: /etc/mcpraft/token}
{{- if .Values.holdVersion }}
- {name: MCPRAFT_HOLD_VERSION, value: "true"}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* All volumes except the data volume. */}}
{{- define "mcpraft.volumes" -}}
{{- $name := include "mcpraft.name" . -}}
- name: etc
  projected:
    defaultMode: 288 # 0440: the group is fsGroup, and a node rejects world-readable keys
    sources:
      - configMap: {name: {{ include "mcpraft.configMap" . }}}
      {{- if not .Values.certManager.enabled }}
      - secret: {name: {{ $name | quote }}}
      {{- else }}
      - secret: {name: {{ $name | quote }}, items: [{key: keys, path: keys}, {key: token, path: token}]}
      {{- range until (int .Values.replicas) }}
      - secret:
          name: {{ $name }}-{{ . }}-tls
          items:
            - {key: tls.crt, path: {{ $name }}-{{ . }}.crt}
            - {key: tls.key, path: {{ $name }}-{{ . }}.key}
            {{- if eq . 0 }}
            - {key: ca.crt, path: ca.crt}
            {{- end }}
      {{- end }}
      {{- end }}
      {{- if .Values.podIssuer }}
      - serviceAccountToken: {path: kubernetes.token}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: kubernetes.crt}]}
      {{- end }}
      {{- range $issuer, $secret := .Values.scimSecrets }}
      - secret: {name: {{ quote $secret }}, items: [{key: token, path: {{ print $issuer ".scim.secret" | quote }} }]}
      {{- end }}
      {{- range $issuer, $secret := .Values.loginKeySecrets }}
      - secret: {name: {{ quote $secret }}, items: [{key: key, path: {{ print $issuer ".login.pem" | quote }} }]}
      {{- end }}
- {name: home, emptyDir: {}}
- {name: tmp, emptyDir: {}}
{{- if include "mcpraft.hasState" . }}
- {name: mcpraft-state, configMap: {name: {{ $name }}-state}}
{{- end }}
{{- range $i, $secret := .Values.stateSecrets | default list | sortAlpha }}
- {name: mcpraft-state-secret-{{ $i }}, secret: {secretName: {{ $secret | quote }}, defaultMode: 288}}
{{- end }}
{{- range deepCopy (.Values.extraVolumes | default list) }}
{{- with .secret | default .projected }}
{{- $_ := set . "defaultMode" (.defaultMode | default 288) }}
{{- end }}
{{ list . | toYaml }}
{{- end }}
{{- end }}
