{{- /* Renders nothing and rejects invalid values. values.schema.json checks keys and types. */}}
{{- $name := include "mcpraft.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $kubectl := print "kubectl -n " .Release.Namespace }}

{{- if not (has $replicas (list 1 3 5)) }}
  {{- fail (printf "invalid replicas %d: must be 1, 3 or 5. A majority of the nodes must be running, so an even number tolerates no more failures than one node fewer." $replicas) }}
{{- end }}

{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,48}[a-z0-9])?$" $name) }}
  {{- fail (printf "invalid cluster name %q: must be at most 50 characters from a-z, 0-9 and -, start with a letter, and not end with -. Set fullnameOverride to a valid name." $name) }}
{{- end }}

{{- $size := .Values.storage.size | default "" | toString }}
{{- if not (regexMatch "^[1-9][0-9]*(\\.[0-9]+)?[GT]i?$" $size) }}
  {{- fail (printf "invalid storage.size %q: must be at least 1Gi, in Gi or Ti, such as 10Gi. A node needs a volume for its log and its vote." $size) }}
{{- end }}

{{- if not (regexMatch "^([A-Za-z0-9.-]+(:[0-9]+)?/)?[a-z0-9][a-z0-9._/-]*$" .Values.image.repository) }}
  {{- fail (printf "invalid image.repository %q: must be lowercase and have no tag, such as registry.example.org/mcpraft. Set the tag in image.tag." .Values.image.repository) }}
{{- end }}

{{- $ports := "clients connect through the Service; to publish another address, set auth.public_url" }}
{{- range $path, $instead := dict
  "node" "a node is named after its pod and stores its data on the volume"
  "cluster.name" "set fullnameOverride"
  "cluster.bootstrap_expect" "set replicas"
  "cluster.join" "set replicas"
  "cluster.non_voter" "every pod is a voter"
  "listen.peer" "nodes find each other by pod name"
  "listen.mcp.addr" $ports "listen.mcp.advertise" $ports "listen.admin.addr" $ports "listen.admin.advertise" $ports
  "tls.profiles.node" "use a different name for your profile"
  "shutdown.drain" "set drainSeconds" }}
  {{- $value := $.Values.config }}
  {{- range splitList "." $path }}
    {{- $value = get ($value | default dict) . }}
  {{- end }}
  {{- if $value }}
    {{- fail (printf "config.%s is set by the chart. Remove it: %s." $path $instead) }}
  {{- end }}
{{- end }}

{{- $config := include "mcpraft.config" . | fromYaml }}
{{- $profiles := dig "tls" "profiles" dict $config | default dict | keys | concat (list "node" "off") }}
{{- range $port, $listener := omit $config.listen "peer" }}
  {{- if and $listener (kindIs "bool" $listener.tls) }}
    {{- fail (printf "invalid config.listen.%s.tls: must be a string, but Helm reads an unquoted off as false. For plaintext, write \"off\" in quotes." $port) }}
  {{- end }}
  {{- if and $listener $listener.addr (not (has $listener.tls $profiles)) }}
    {{- fail (printf "invalid config.listen.%s.tls %q: must be node (the pod's certificate), \"off\" (plaintext) or a profile in config.tls.profiles." $port ($listener.tls | default "")) }}
  {{- end }}
{{- end }}

{{- if and ($config.keys).root ($config.auth).key_file }}
  {{- fail (printf "invalid config.auth.key_file: must not be set with config.keys.root. Move the file into config.keys.root, as in main: {file: %s}." $config.auth.key_file) }}
{{- end }}

{{- $port := include "mcpraft.servicePort" . }}
{{- if or (eq $port (include "mcpraft.tcpPort" .)) (and (eq $port "7441") (include "mcpraft.serviceHasAdmin" .)) }}
  {{- fail (printf "invalid service.port %s: must differ from the Service's admin and TCP ports." $port) }}
{{- end }}
{{- with .Values.service }}
  {{- if and .externalTrafficPolicy (not (has .type (list "NodePort" "LoadBalancer"))) }}
    {{- fail "invalid service.externalTrafficPolicy: must be empty unless service.type is NodePort or LoadBalancer." }}
  {{- end }}
  {{- if and .loadBalancerSourceRanges (ne (toString .type) "LoadBalancer") }}
    {{- fail "invalid service.loadBalancerSourceRanges: must be empty unless service.type is LoadBalancer. To restrict other types, use config.firewall." }}
  {{- end }}
{{- end }}

{{- $firewall := $config.firewall | default dict }}
{{- if and (eq (toString $firewall.default) "deny") (not $firewall.rules) }}
  {{- fail "invalid config.firewall: default is deny and there are no rules, so the probes would fail. Allow the addresses of your machines in config.firewall.rules, for example: allow tcp from 10.0.0.0/8 port admin" }}
{{- end }}

{{- range $label, $_ := include "mcpraft.labels" . | fromYaml }}
  {{- if hasKey ($.Values.podLabels | default dict) $label }}
    {{- fail (printf "invalid podLabels: must not include %s, which the chart uses to select its pods." $label) }}
  {{- end }}
{{- end }}

{{- $containers := list "mcpraft" }}
{{- range concat (.Values.extraInitContainers | default list) (.Values.extraContainers | default list) }}
  {{- if has .name $containers }}
    {{- fail (printf "invalid extraContainers or extraInitContainers: the pod already has a container named %s. Choose another name." .name) }}
  {{- end }}
  {{- $containers = append $containers .name }}
{{- end }}

{{- range .Values.extraVolumeMounts }}
  {{- if hasPrefix "/etc/mcpraft/" (print .mountPath "/") }}
    {{- fail (printf "invalid extraVolumeMounts: %s is inside the chart's read-only volume. Choose a path outside /etc/mcpraft, such as /etc/%s." .mountPath .name) }}
  {{- end }}
  {{- if hasPrefix "/etc/mcpraft-state/" (print (clean .mountPath) "/") }}
    {{- fail (printf "invalid extraVolumeMounts: %s is reserved for state and stateSecrets. Choose a path outside /etc/mcpraft-state." .mountPath) }}
  {{- end }}
{{- end }}

{{- if and (kindIs "bool" .Values.state) .Values.state }}
  {{- fail "invalid state: must be a list of documents, a string of YAML documents, or false." }}
{{- end }}
{{- if and (kindIs "string" .Values.state) (regexMatch "^[^\\s:#]+$" (toString .Values.state)) }}
  {{- fail (printf "invalid state %q: must contain YAML documents. To read a file, use --set-file state=FILE." .Values.state) }}
{{- end }}
{{- $state := (.Values.config).state | default dict }}
{{- if and (include "mcpraft.hasState" .) (hasKey $state "dir") }}
  {{- fail "config.state.dir is set by the chart. Remove it and put the documents in state, or set state to false." }}
{{- end }}
{{- if and .Values.stateSecrets (hasKey $state "secrets_dir") }}
  {{- fail "config.state.secrets_dir is set by the chart. Remove it, or remove stateSecrets." }}
{{- end }}
{{- if has $name (.Values.stateSecrets | default list) }}
  {{- fail (printf "invalid stateSecrets: must not include %s, which holds the keys of the cluster. Create a separate Secret." $name) }}
{{- end }}

{{- $issuers := ((.Values.config).auth).issuers | default dict }}
{{- $tokenSecrets := list $name (.Values.monitoring).tokenSecret }}
{{- range $issuer, $secret := .Values.scimSecrets }}
  {{- $own := get $issuers $issuer }}
  {{- if not $own }}
    {{- fail (printf "invalid scimSecrets.%s: must be an entry of config.auth.issuers. Use the name of your identity provider there." $issuer) }}
  {{- end }}
  {{- if hasKey ($own.scim | default dict) "token_file" }}
    {{- fail (printf "config.auth.issuers.%s.scim.token_file is set by the chart. Remove it, or remove scimSecrets.%s." $issuer $issuer) }}
  {{- end }}
  {{- if has $secret $tokenSecrets }}
    {{- fail (printf "invalid scimSecrets.%s: the Secret %s holds a token for another purpose. Create a separate Secret." $issuer $secret) }}
  {{- end }}
  {{- $tokenSecrets = append $tokenSecrets $secret }}
  {{- $entra := regexMatch "^https://(login\\.microsoftonline\\.(com|us)|login\\.partner\\.microsoftonline\\.cn|sts\\.windows\\.net|sts\\.chinacloudapi\\.cn)/" (toString $own.issuer) }}
  {{- if and $entra (ne (toString ($own.claims).subject) "oid") }}
    {{- fail (printf "invalid config.auth.issuers.%s.claims.subject: must be oid for SCIM with Entra ID. Existing users then get new IDs; see docs/guides/scim.md." $issuer) }}
  {{- end }}
{{- end }}
{{- range $issuer, $secret := .Values.loginKeySecrets }}
  {{- $login := (get $issuers $issuer | default dict).login | default dict }}
  {{- if not $login.client_id }}
    {{- fail (printf "loginKeySecrets.%s needs config.auth.issuers.%s.login.client_id. Set it to the gateway's client ID at the issuer." $issuer $issuer) }}
  {{- end }}
  {{- range $key := list "client_secret_file" "private_key_file" "client_assertion_file" }}
    {{- if hasKey $login $key }}
      {{- fail (printf "config.auth.issuers.%s.login.%s cannot be used with loginKeySecrets.%s. Remove one of them." $issuer $key $issuer) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $issuer, $merged := ($config.auth).issuers }}
  {{- with ($merged).scim }}
    {{- if and (or .groups .required) (not .token_file) }}
      {{- fail (printf "config.auth.issuers.%s.scim needs a token. Set scimSecrets.%s to a Secret with the key token." $issuer $issuer) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with .Values.monitoring }}
  {{- if and .serviceMonitor (not .tokenSecret) }}
    {{- fail (printf "monitoring.serviceMonitor needs a token. When the cluster is running, run: token=$(mcpraft token create prometheus --role metrics --expires 366d) && printf %%s \"$token\" | %s create secret generic %s-metrics --from-file token=/dev/stdin; then set monitoring.tokenSecret to %s-metrics." $kubectl $name $name) }}
  {{- end }}
  {{- if and .serviceMonitor (not (has $config.listen.admin.tls (list "node" "off"))) }}
    {{- fail (printf "monitoring.serviceMonitor trusts only the certificates of the pods, but config.listen.admin.tls is %q. Remove that setting, or write your own ServiceMonitor." $config.listen.admin.tls) }}
  {{- end }}
{{- end }}

{{- if and .Values.repair.args (not .Values.repair.stop) }}
  {{- fail "repair.args needs stopped nodes. Upgrade with repair.stop=true, wait until the pods are gone, and then set both." }}
{{- end }}
{{- if and .Values.repair.args (ge (int .Values.repair.pod) $replicas) }}
  {{- fail (printf "invalid repair.pod %d: must be a pod number from 0 to %d." (int .Values.repair.pod) (sub $replicas 1)) }}
{{- end }}

{{- /* The remaining checks query Kubernetes, so "helm template" and "helm rollback" skip them. */}}

{{- /* A node that was removed from the cluster is not ready, so a ready pod is still a voter. */}}
{{- range $i := untilStep $replicas 5 1 }}
  {{- $pod := printf "%s-%d" $name $i }}
  {{- if include "mcpraft.isReady" (lookup "v1" "Pod" $.Release.Namespace $pod) }}
    {{- fail (printf "replicas is %d, but %s is still a voter and would count toward the quorum. Run \"mcpraft cluster remove %s\", wait until its pod is not ready, and upgrade again. See docs/operations/kubernetes.md#scale-the-cluster." $replicas $pod $pod) }}
  {{- end }}
{{- end }}

{{- $secret := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $last := printf "%s-%d" $name (sub $replicas 1) }}
{{- if and $secret (not .Values.certManager.enabled) (not (dig "data" (print $last ".crt") "" $secret)) }}
  {{- fail (printf "replicas is %d, but the Secret %s has no certificate for %s. In the directory where you created the Secret, run: %s" $replicas $name $last (include "mcpraft.secretCommand" .)) }}
{{- end }}

{{- /* A rolling update deletes the last pod first, whatever the state of the other pods is. */}}
{{- if not (or .Values.repair.stop (eq (toString .Values.updateStrategy) "OnDelete")) }}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $count := min $replicas (dig "spec" "replicas" $replicas $set) | int }}
  {{- $first := printf "%s-%d" $name (sub $count 1) }}
  {{- $onDelete := "upgrade with --set updateStrategy=OnDelete, which restarts no pod, and then delete the pods that are not ready. See docs/operations/kubernetes.md#upgrade." }}
  {{- $outdated := "" }}
  {{- range $i := untilStep 0 (sub $count 1 | int) 1 }}
    {{- $podName := printf "%s-%d" $name $i }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName }}
    {{- $exists := and $pod (not $pod.metadata.deletionTimestamp) }}
    {{- if and (or $set $exists) (not (and $exists (include "mcpraft.isReady" $pod))) }}
      {{- fail (printf "cannot upgrade: %s is not ready, and Kubernetes would also restart %s. Wait until it is ready, or %s" $podName $first $onDelete) }}
    {{- end }}
    {{- if ne (dig "metadata" "labels" "controller-revision-hash" "" $pod) (dig "status" "updateRevision" "" $set) }}
      {{- $outdated = $podName }}
    {{- end }}
  {{- end }}
  {{- /* A rollout that is waiting for the last pod deletes no other pod. */}}
  {{- $advancing := and (eq (dig "spec" "updateStrategy" "type" "" $set) "RollingUpdate") (include "mcpraft.isReady" (lookup "v1" "Pod" .Release.Namespace $first)) }}
  {{- if and $advancing $outdated }}
    {{- fail (printf "cannot upgrade: a rollout is in progress, and Kubernetes could restart %s and %s together. Wait for \"%s rollout status statefulset/%s\", or %s" $outdated $first $kubectl $name $onDelete) }}
  {{- end }}
{{- end }}
