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
  podManagementPolicy: Parallel # no node is ready before it has met the others
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "mcpraft.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "mcpraft.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include "mcpraft.config" . | sha256sum | quote }} # a change restarts the pods
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "mcpraft.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.drainSeconds 15 }} # preStop, the drain, and the handing over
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
          startupProbe: # an hour to meet the others and to catch up: a restart would only begin that again
            httpGet: {path: /startupz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          readinessProbe: # caught up and with a vote: only then can the next pod be spared
            httpGet: {path: "/readyz?voter=true", port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          livenessProbe: # never depends on a leader
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop: # new connections arrive until every machine has heard that the pod is leaving
              sleep: {seconds: 5}
      volumes: {{- include "mcpraft.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
