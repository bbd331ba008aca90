package chart

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	gateway "sigs.k8s.io/gateway-api/apis/v1"
)

// mocks replace the programs of the guide. By default they succeed, as with a repair pod that has
// completed a recovery. A command fails if it matches FAILS, and so does a wait for a deleted pod.
const mocks = `
exec 3>&1
run() { [[ ! $* =~ $FAILS ]]; }
helm() { run helm "$@" && { [[ $* != *repair.args* ]] || deleted=; [[ $* != *move-aside* ]] || echo takes the data >&3; }; }
mcpraft() { run mcpraft "$@"; }
kubectl() {
  run kubectl "$@" || return
  case $* in
    *" delete "*pvc*) echo takes the data; [[ $* != *mcpraft-repair* ]] || deleted=1 ;;
    *" delete "*mcpraft-repair*) deleted=1 ;;
    *" wait pod/mcpraft-repair "*) [ -z "$deleted" ] ;;
  esac
}
`

func TestTheGuideDeletesNoClaimAfterAFailedCheck(t *testing.T) {
	blocks := regexp.MustCompile("(?ms)^```sh\n(.*?)^```$").FindAllStringSubmatch(read(t, root+"/docs/operations/kubernetes.md"), -1)
	for _, c := range []struct {
		name, fails string
		blocks      []string // a part of each block
	}{
		{"a recovery does not start, and an earlier repair pod exists", "^helm", []string{"repair()", "force-new-cluster,--yes", "obsolete-claims"}},
		{"the nodes run, and the repair pod still exists", "statefulset.*replicas", []string{"obsolete-claims"}},
		{"the first restore is not a trial", "trial-restore", []string{"repair()", "--to-label"}},
		{"only the cluster of the CLI's context has a majority", "condition=Ready", []string{"delete pvc data-mcpraft-1"}},
	} {
		script := mocks
		for _, part := range c.blocks {
			for _, block := range blocks {
				if strings.Contains(block[1], part) {
					script += block[1]
				}
			}
		}
		deletes := func(fails string) bool {
			shell := exec.CommandContext(t.Context(), "bash", "-c", script+"true")
			shell.Env = []string{"PATH=" + os.Getenv("PATH"), "FAILS=" + fails}
			out, err := shell.Output()
			check(t, err)
			return strings.Contains(string(out), "takes the data")
		}
		equal(t, c.name+": takes the data", deletes(c.fails), false)
		equal(t, c.name+": takes the data if nothing fails", deletes("^$"), true)
	}
}

func TestTheRouteOfTheGuideLeadsToTheService(t *testing.T) {
	block := regexp.MustCompile("(?ms)^```yaml\n(apiVersion: gateway.*?)^```$").FindStringSubmatch(read(t, root+"/docs/operations/kubernetes.md"))
	if block == nil {
		t.Fatal("the guide has no route")
	}
	example, chart := decode(t, block[1]), render(t, "")
	rule := find[*gateway.HTTPRoute](t, example, "mcpraft").Spec.Rules[0]
	service := find[*core.Service](t, decode(t, chart.manifest()), string(rule.BackendRefs[0].Name))
	equal(t, "port", *rule.BackendRefs[0].Port, service.Spec.Ports[0].Port)
	equal(t, "deadline", *rule.Timeouts.Request, "0s")

	tls := find[*gateway.BackendTLSPolicy](t, example, "mcpraft").Spec
	equal(t, "Service with TLS", string(tls.TargetRefs[0].Name), service.Name)
	equal(t, "port with TLS", string(*tls.TargetRefs[0].SectionName), service.Spec.Ports[0].Name)
	equal(t, "clients use the same name", strings.Contains(chart["NOTES.txt"], "https://"+string(tls.Validation.Hostname)+":"), true)
}
