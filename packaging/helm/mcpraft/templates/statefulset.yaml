{{- $name := include "mcpraft.name" . -}}
{{- $scheme := include "mcpraft.scheme" (list . "admin") | upper -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  labels: {{- include "mcpraft.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.repair.stop | ternary 0 .Values.replicas }}
  serviceName: {{ $name }}-peers
  podManagementPolicy: Parallel # a node cannot become ready until it reaches its peers
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- if eq (toString .Values.updateStrategy) "OnDelete" }}
  updateStrategy:
    type: OnDelete
    {{- /*
    The API server rejects OnDelete unless the defaults in rollingUpdate are removed. A StatefulSet of an
    older chart, which has checksum/config, needs the null for that. For a newer StatefulSet, the null
    would make server-side apply retain them.
    */}}
    {{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
    {{- if dig "spec" "template" "metadata" "annotations" "checksum/config" "" $installed }}
    rollingUpdate: null
    {{- end }}
  {{- else }}
  updateStrategy: # spells out the default, because server-side apply removes only fields that it has set
    type: RollingUpdate
    rollingUpdate: {partition: 0}
  {{- end }}
  selector:
    matchLabels: {{- include "mcpraft.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "mcpraft.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "mcpraft.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.drainSeconds 15 }} # covers preStop, the drain and the handover
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          {{- if .Values.oneNodePerMachine }}
          whenUnsatisfiable: DoNotSchedule
          minDomains: {{ .Values.replicas }}
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
          labelSelector:
            matchLabels: {{- include "mcpraft.labels" . | nindent 14 }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "mcpraft.labels" . | nindent 14 }}
      containers:
        - {{ include "mcpraft.container" . | indent 10 | trim }}
          args: [server, --config, /etc/mcpraft/mcpraft.yaml]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- include "mcpraft.env" . | nindent 12 }}
          ports:
            - {name: mcp, containerPort: 7440}
            - {name: admin, containerPort: 7441}
            - {name: peer, containerPort: 7442}
            {{- with include "mcpraft.tcpPort" . }}
            - {name: tcp, containerPort: {{ . }}}
            {{- end }}
          # The startup probe holds up a rollout until the node has caught up, votes, and is reached by
          # every live voter. It allows an hour, because a restart would only repeat that work.
          startupProbe:
            httpGet: {path: "/readyz?voter=true", port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          readinessProbe: # decides whether the pod is in the Service
            httpGet: {path: "/readyz{{ if eq (toString .Values.readyWithoutMajority) "false" }}?voter=true{{ end }}", port: admin, scheme: {{ $scheme }}}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 3
          livenessProbe: # never depends on a leader
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop: # new connections arrive until every machine learns that the pod is terminating
              sleep: {seconds: 5}
        {{- with .Values.extraContainers }}
        {{- include "mcpraft.extraContainers" . | nindent 8 }}
        {{- end }}
      volumes: {{- include "mcpraft.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
