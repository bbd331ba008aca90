package chart

import (
	"crypto/tls"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
)

func TestTheChartAgreesWithTheBinary(t *testing.T) {
	dir := t.TempDir()
	// isolated gives a script its own network, because a node would contact the upstreams of the sample.
	isolated := func(script string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", "ip link set lo up\n"+script)
		cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "PATH=" + dir + ":" + os.Getenv("PATH"), "CRM_API_KEY=key"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID}
		return cmd
	}
	if out, err := isolated("").CombinedOutput(); err != nil {
		end := t.Skipf
		if os.Getenv("CI") != "" { // the rule of test/kit/prereq, which is in another module
			end = t.Fatalf
		}
		end("missing prerequisite: cannot create a network: %v %s; install iproute2, and run the test as root", err, out)
	}
	build := exec.CommandContext(t.Context(), "go", "-C", root, "build", "-o", dir, "./cmd/mcpraft")
	build.Env, build.Stderr = append(os.Environ(), "CGO_ENABLED=0"), t.Output()
	check(t, build.Run())

	t.Run("the company sample keeps its meaning in the values", func(t *testing.T) {
		original, rendered := companySample(t)
		equal(t, `has the key "true"`, strings.Contains(rendered, `"true"`), false)
		check(t, os.WriteFile(dir+"/original.yaml", []byte(original), 0o600))
		check(t, os.WriteFile(dir+"/rendered.yaml", []byte(rendered), 0o600))
		cmd := isolated("mcpraft exec --nodes 1 -- sh -ec 'mcpraft apply -f rendered.yaml --adopt; mcpraft diff -f original.yaml'")
		if out, err := cmd.CombinedOutput(); err != nil { // diff fails if it finds a change
			t.Errorf("%v\n%s\n%s", err, out, rendered)
		}
	})

	t.Run("cert-manager provides the files of cluster cert secret", func(t *testing.T) {
		out, err := isolated("mcpraft cluster cert secret --namespace " + namespace).Output()
		check(t, err)
		checkCertificates(t, find[*core.Secret](t, decode(t, string(out)), "mcpraft").Data)
	})
}

// checkCertificates compares what the chart requests from cert-manager with the files of the Secret.
func checkCertificates(t *testing.T, files map[string][]byte) {
	objects := decode(t, render(t, "certManager: {enabled: true}").manifest())
	sources := map[string]string{"keys": "mcpraft/keys", "token": "mcpraft/token", "ca.crt": "mcpraft-0-tls/ca.crt"}
	for i := range 3 {
		pod := podName(i)
		asked := find[*certmanager.Certificate](t, objects, pod).Spec
		own := must(tls.X509KeyPair(files[pod+".crt"], files[pod+".key"])).Leaf
		equal(t, "names", fmt.Sprint(asked.DNSNames, asked.URIs, asked.IPAddresses), fmt.Sprint(own.DNSNames, own.URIs, own.IPAddresses))
		equal(t, "usages", asked.Usages, []certmanager.KeyUsage{certmanager.UsageDigitalSignature, certmanager.UsageServerAuth, certmanager.UsageClientAuth})
		sources[pod+".crt"], sources[pod+".key"] = asked.SecretName+"/tls.crt", asked.SecretName+"/tls.key"
	}
	mounted := map[string]string{}
	for _, source := range find[*apps.StatefulSet](t, objects, "mcpraft").Spec.Template.Spec.Volumes[0].Projected.Sources[1:] {
		for _, item := range source.Secret.Items {
			mounted[item.Path] = source.Secret.Name + "/" + item.Key
		}
	}
	equal(t, "sources of the files", mounted, sources)
	equal(t, "files", slices.Sorted(maps.Keys(mounted)), slices.Sorted(maps.Keys(files)))
}

// fragile has the values, other than the key on, that YAML 1.1 reads differently.
const fragile = `kind: upstream
name: unpinned
spec: {url: "https://unpinned.example/mcp", pin: off, require_sandbox: off}
---
kind: limit
name: monthly
spec: {limit: 1000000, window: 30d}
---
kind: guardrail
name: secrets
spec: {on: ["*"], detect: [secrets], action: redact}
`

// companySample returns the documents of the sample, and what the chart renders from them as a list.
func companySample(t *testing.T) (original, rendered string) {
	original = fragile
	for _, file := range must(filepath.Glob(root + "/docs/samples/company/*.yaml")) {
		original += "---\n" + read(t, file)
	}
	var values strings.Builder
	values.WriteString("config: {upstreams: {sandbox: {default: off}}}\nstate:")
	for document := range strings.SplitSeq(original, "---\n") {
		values.WriteString("\n- " + strings.ReplaceAll(document, "\n", "\n  "))
	}
	return original, find[*core.ConfigMap](t, decode(t, render(t, values.String()).manifest()), "mcpraft-state").Data["state.yaml"]
}
