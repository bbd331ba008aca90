package chart

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
)

func objectsOf(t *testing.T, set string) []runtime.Object {
	t.Helper()
	return decode(t, render(t, read(t, "testdata/values/"+set+".yaml")).manifest())
}

func TestEveryObjectIsOneThatKubernetesKnows(t *testing.T) {
	for _, c := range []struct{ set, name, more string }{
		{"default", "mcpraft", ""},
		{"one", "no", "ServiceMonitor"},
		{"five", "prod", ""},
		{"vault", "mcpraft", ""},
		{"operators", "mcpraft", "Certificate Certificate Certificate Certificate ConfigMap Issuer Issuer PrometheusRule ServiceMonitor"},
		{"repair", "mcpraft", "Certificate Certificate Certificate Pod"},
	} {
		t.Run(c.set, func(t *testing.T) {
			objects := objectsOf(t, c.set)
			var kinds []string
			for _, object := range objects {
				kinds = append(kinds, object.GetObjectKind().GroupVersionKind().Kind)
			}
			want := strings.Fields("ConfigMap PodDisruptionBudget Service Service StatefulSet " + c.more)
			equal(t, "kinds", slices.Sorted(slices.Values(kinds)), slices.Sorted(slices.Values(want)))

			set := find[*apps.StatefulSet](t, objects, c.name)
			for _, selector := range []map[string]string{
				set.Spec.Selector.MatchLabels,
				find[*core.Service](t, objects, c.name).Spec.Selector,
				find[*core.Service](t, objects, set.Spec.ServiceName).Spec.Selector,
				find[*policy.PodDisruptionBudget](t, objects, c.name).Spec.Selector.MatchLabels,
			} {
				if len(selector) == 0 || !labels.SelectorFromSet(selector).Matches(labels.Set(set.Spec.Template.Labels)) {
					t.Errorf("%v does not select the pods", selector)
				}
			}
		})
	}
}

func TestValuesReachThePod(t *testing.T) {
	objects := objectsOf(t, "five")
	pod := find[*apps.StatefulSet](t, objects, "prod").Spec.Template.Spec
	equal(t, "image", pod.Containers[0].Image, "registry.example.org:5000/tools/mcpraft:v0.9.0")
	equal(t, "time to stop", *pod.TerminationGracePeriodSeconds, 135)
	equal(t, "machines", *pod.TopologySpreadConstraints[0].MinDomains, 5)
	equal(t, "mode of an extra Secret", *pod.Volumes[len(pod.Volumes)-1].Secret.DefaultMode, 0o440)

	equal(t, "readiness", pod.Containers[0].ReadinessProbe.HTTPGet.Path, "/readyz?voter=true")
	claim := find[*apps.StatefulSet](t, objects, "prod").Spec.VolumeClaimTemplates[0]
	equal(t, "type of the claim", claim.TypeMeta, meta.TypeMeta{APIVersion: "v1", Kind: "PersistentVolumeClaim"})

	service := find[*core.Service](t, objects, "prod").Spec
	equal(t, "traffic policy", service.ExternalTrafficPolicy, core.ServiceExternalTrafficPolicyLocal)
	equal(t, "source ranges", service.LoadBalancerSourceRanges, []string{"192.0.2.0/24", "2001:db8::/32"})
	var ports []int32
	for _, port := range service.Ports {
		ports = append(ports, port.Port)
	}
	equal(t, "ports of the service", ports, []int32{7440, 7443})

	config := configMapOf(t, objects, "prod").Data["mcpraft.yaml"]
	for _, line := range []string{"profile: relaxed", "bootstrap_expect: 5", "max_total: 20000000", "allow_private: false", "drain: 120s"} {
		if !strings.Contains(config, line+"\n") {
			t.Errorf("%q is not in:\n%s", line, config)
		}
	}
}

func TestClientsAreSentToThePortOfTheService(t *testing.T) {
	r := render(t, "service: {port: 443}")
	port := find[*core.Service](t, decode(t, r.manifest()), "mcpraft").Spec.Ports[0]
	equal(t, "port", fmt.Sprint(port.Port, " to ", port.TargetPort.String()), "443 to mcp")
	equal(t, "advertised", strings.Contains(r["statefulset.yaml"], "mcpraft.$(NAMESPACE).svc:443"), true)
	equal(t, "in the notes", strings.Contains(r["NOTES.txt"], "mcpraft.mcp.svc:443/mcp"), true)
}

func TestHoldVersionSetsItsVariable(t *testing.T) {
	for values, want := range map[string]bool{"": false, "holdVersion: true": true} {
		pod := find[*apps.StatefulSet](t, decode(t, render(t, values).manifest()), "mcpraft").Spec.Template.Spec
		equal(t, "variable with values "+values, slices.Contains(pod.Containers[0].Env, core.EnvVar{Name: "MCPRAFT_HOLD_VERSION", Value: "true"}), want)
	}
}

func TestRootKeysReplaceTheKeyFile(t *testing.T) {
	for set, want := range map[string]bool{"default": true, "vault": false} {
		config := configMapOf(t, objectsOf(t, set), "mcpraft").Data["mcpraft.yaml"]
		equal(t, set+" has auth.key_file", strings.Contains(config, "key_file"), want)
	}
	values := read(t, "testdata/values/vault.yaml")
	equal(t, "the manual shows these values", strings.Contains(read(t, root+"/docs/reference/helm-chart.md"), values), true)

	repair := find[*core.Pod](t, decode(t, render(t, values+"repair: {stop: true, args: [offline, status]}").manifest()), "mcpraft-repair")
	equal(t, "Vault role of the repair pod", repair.Annotations["vault.hashicorp.com/role"], "mcpraft")
}

func TestProbesAndPrometheusFollowTheAdminPortIntoPlainText(t *testing.T) {
	objects := objectsOf(t, "one")
	c := find[*apps.StatefulSet](t, objects, "no").Spec.Template.Spec.Containers[0]
	for _, probe := range []*core.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
		equal(t, probe.HTTPGet.Path, probe.HTTPGet.Scheme, core.URISchemeHTTP)
	}
	equal(t, "scheme of Prometheus", *find[*monitoring.ServiceMonitor](t, objects, "no").Spec.Endpoints[0].Scheme, "http")
}

func TestOnlyAChangeOfTheConfigurationRestartsThePods(t *testing.T) {
	template := func(values string) core.PodTemplateSpec {
		return find[*apps.StatefulSet](t, decode(t, render(t, values).manifest()), "mcpraft").Spec.Template
	}
	equal(t, "same pods with another log level", reflect.DeepEqual(template(""), template("config: {log: {level: debug}}")), false)
	equal(t, "same pods with a dashboard", reflect.DeepEqual(template(""), template("monitoring: {dashboard: true}")), true)
}

func TestAnIssuerOfOnesOwnSignsEveryCertificate(t *testing.T) {
	issuer := find[*certmanager.Certificate](t, objectsOf(t, "repair"), "mcpraft-2").Spec.IssuerRef
	equal(t, "issuer", issuer.Kind+" "+issuer.Name, "ClusterIssuer corp")
}

func podName(i int) string { return fmt.Sprintf("mcpraft-%d", i) }

func podThatIs(name string, ready core.ConditionStatus) *core.Pod {
	return &core.Pod{
		ObjectMeta: meta.ObjectMeta{Name: name, Namespace: namespace},
		Status:     core.PodStatus{Conditions: []core.PodCondition{{Type: core.PodReady, Status: ready}}},
	}
}

func TestWhatCannotWorkGetsASentence(t *testing.T) {
	forThree := &core.Secret{ObjectMeta: meta.ObjectMeta{Name: "mcpraft", Namespace: namespace}, Data: map[string][]byte{"mcpraft-2.crt": {1}}}
	for _, c := range []struct {
		values, want string
		there        present
	}{
		{values: "replicas: 2", want: "invalid replicas 2: must be 1, 3 or 5"},
		{values: "replicas: 0", want: "invalid replicas 0"},
		{values: "replicas: three", want: "'/replicas': got string, want integer"},
		{values: "replicaCount: 3", want: "'replicaCount' not allowed"},
		{values: "fullnameOverride: Prod", want: `invalid cluster name "Prod"`},
		{values: "fullnameOverride: a.b", want: `invalid cluster name "a.b"`},
		{values: "fullnameOverride: " + strings.Repeat("a", 51), want: "at most 50"},
		{values: "storage: {size: null}", want: `invalid storage.size ""`},
		{values: "storage: {size: 0Gi}", want: `invalid storage.size "0Gi"`},
		{values: "storage: {size: 10}", want: `invalid storage.size "10"`},
		{values: "storage: {size: 10GB}", want: `invalid storage.size "10GB"`},
		{values: "config: {listen: {admin: {tls: off}}}", want: `write "off" in quotes`},
		{values: "extraContainers: [{name: mcpraft, image: a}]", want: "already has a container named mcpraft"},
		{values: "{extraContainers: [{name: a, image: a}], extraInitContainers: [{name: a, image: a}]}", want: "already has a container named a"},
		{values: "extraInitContainers: [{name: a}]", want: "'image'"},
		{values: "storage: {enabled: false}", want: "'enabled' not allowed"},
		{values: "image: {repository: 'example.org/mcpraft:v1'}", want: "Set the tag in image.tag"},
		{values: "image: {tag: 1.10}", want: "'/image/tag': got number, want string"},
		{values: "config: {log: {levle: debug}}", want: "'levle' not allowed"},
		{values: "config: {log: {level: loud}}", want: "must be one of 'debug'"},
		{values: "config: {cluster: {name: prod}}", want: "config.cluster.name is set by the chart. Remove it: set fullnameOverride"},
		{values: "config: {node: {data_dir: /data}}", want: "config.node is set by the chart"},
		{values: "config: {shutdown: {drain: 1m}}", want: "set drainSeconds"},
		{values: "config: {listen: {mcp: {addr: ':80'}}}", want: "config.listen.mcp.addr is set by the chart"},
		{values: "config: {listen: {mcp: {tls: public}}}", want: `invalid config.listen.mcp.tls "public"`},
		{values: "config: {listen: {tcp: {addr: ':7443'}}}", want: `invalid config.listen.tcp.tls ""`},
		{values: "config: {firewall: {default: deny}}", want: "probes"},
		{values: "config: {auth: {key_file: /k}, keys: {root: {main: {file: /m}}}}", want: "invalid config.auth.key_file"},
		{values: "service: {port: 7441}", want: "invalid service.port 7441"},
		{values: "service: {port: 0}", want: "minimum"},
		{values: "service: {externalTrafficPolicy: Local}", want: "invalid service.externalTrafficPolicy"},
		{values: "service: {type: NodePort, loadBalancerSourceRanges: [10.0.0.0/8]}", want: "invalid service.loadBalancerSourceRanges"},
		{values: "service: {type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.1]}", want: "does not match pattern"},
		{values: "updateStrategy: Recreate", want: "must be one of 'RollingUpdate'"},
		{values: "podLabels: {app.kubernetes.io/name: gateway}", want: "invalid podLabels: must not include app.kubernetes.io/name"},
		{values: "extraVolumeMounts: [{name: key, mountPath: /etc/mcpraft/key}]", want: "Choose a path outside /etc/mcpraft"},
		{values: "extraVolumeMounts: [{name: key, mountPath: /etc/mcpraft-state/secrets/key}]", want: "Choose a path outside /etc/mcpraft-state"},
		{values: "state: true", want: "invalid state: must be a list"},
		{values: "state: cluster.yaml", want: "use --set-file"},
		{values: "state: {role: admin}", want: "'/state': got object"},
		{values: "state: [{name: demo}]", want: "missing property 'kind'"},
		{values: "state: [{kind: upstream, name: demo, url: x}]", want: "'url' not allowed"},
		{values: "{state: [], config: {state: {dir: /state}}}", want: "config.state.dir is set by the chart"},
		{values: "{stateSecrets: [crm], config: {state: {secrets_dir: /run}}}", want: "config.state.secrets_dir is set by the chart"},
		{values: "stateSecrets: [../crm]", want: "does not match pattern"},
		{values: "stateSecrets: [crm, crm]", want: "are equal"},
		{values: "stateSecrets: [mcpraft]", want: "holds the keys of the cluster"},
		{values: "monitoring: {serviceMonitor: true}", want: "needs a token"},
		{values: "monitoring: {serviceMonitor: true}", want: `--expires 366d) && printf %s "$token" | kubectl`},
		{values: "repair: {args: [offline, status]}", want: "repair.args needs stopped nodes"},
		{values: "repair: {stop: true, args: [offline, status], pod: 3}", want: "from 0 to 2"},
		{values: "replicas: 5", there: present{forThree}, want: "no certificate for mcpraft-4"},
		{values: "replicas: 3", there: present{podThatIs("mcpraft-4", core.ConditionTrue)}, want: "mcpraft cluster remove mcpraft-4"},
	} {
		if _, err := tryRender(c.values, c.there...); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.values, err, c.want)
		}
	}
	render(t, "replicas: 3", forThree, podThatIs("mcpraft-2", core.ConditionTrue), podThatIs("mcpraft-3", core.ConditionFalse))
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestPackagesGetARunnerAndTheRuntimesImage(t *testing.T) {
	manifest := render(t, `
packages: ["npm:@example/*", "pypi:time"]
config: {upstreams: {commands: {packages: {sandbox: {ports: [5432]}}}}}
`).manifest()
	for _, want := range []string{"-runtimes", "- npm:@example/*", "- pypi:time", "allow_partial: true", "- 5432", "allow_private: true"} {
		if !strings.Contains(manifest, want) {
			t.Errorf("the manifest lacks %q", want)
		}
	}
	if _, err := tryRender(`packages: [left-pad]`); err == nil || strings.Contains(render(t, "").manifest(), "packages:") {
		t.Error("a package is allowed without a valid pattern")
	}
}

func TestPodsGetExtraContainersAndTheRuntimesImage(t *testing.T) {
	objects := decode(t, render(t, `
image: {tag: v1, runtimes: true}
extraInitContainers: [{name: fetch, image: a}]
extraContainers: [{name: sync, image: b, securityContext: {runAsUser: 1000000}}]
repair: {stop: true, args: [offline, status]}
`).manifest())
	pod, repair := find[*apps.StatefulSet](t, objects, "mcpraft").Spec.Template.Spec, find[*core.Pod](t, objects, "mcpraft-repair").Spec
	node := pod.Containers[0]
	equal(t, "tag", strings.Split(node.Image, ":")[1], "v1-runtimes")
	equal(t, "init containers", pod.InitContainers, []core.Container{{Name: "fetch", Image: "a", SecurityContext: node.SecurityContext}})
	equal(t, "sidecars", pod.Containers[1:], []core.Container{{Name: "sync", Image: "b", SecurityContext: &core.SecurityContext{RunAsUser: new(int64(1000000))}}})
	equal(t, "init containers of the repair pod", repair.InitContainers, pod.InitContainers)
	equal(t, "containers of the repair pod", len(repair.Containers), 1)
}
