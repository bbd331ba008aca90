package chart

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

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

func TestTheCompanySampleKeepsItsMeaningInTheValues(t *testing.T) {
	isolated(t, func(programs string) {
		original := fragile
		for _, file := range must(filepath.Glob(root + "/docs/samples/company/*.yaml")) {
			original += "---\n" + read(t, file)
		}
		var values strings.Builder
		values.WriteString("config: {upstreams: {sandbox: {default: off}}}\nstate:")
		for document := range strings.SplitSeq(original, "---\n") {
			values.WriteString("\n- " + strings.ReplaceAll(document, "\n", "\n  "))
		}
		rendered := find[*core.ConfigMap](t, decode(t, render(t, values.String()).manifest()), "mcpraft-state").Data["state.yaml"]
		equal(t, `has the key "true"`, strings.Contains(rendered, `"true"`), false)

		dir := t.TempDir()
		check(t, os.WriteFile(dir+"/original.yaml", []byte(original), 0o600))
		check(t, os.WriteFile(dir+"/rendered.yaml", []byte(rendered), 0o600))
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", `ip link set lo up
			mcpraft exec --nodes 1 -- sh -ec 'mcpraft apply -f rendered.yaml --adopt; mcpraft diff -f original.yaml'`)
		cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "PATH=" + programs + ":" + os.Getenv("PATH"), "CRM_API_KEY=key"}
		if out, err := cmd.CombinedOutput(); err != nil { // diff fails if it finds a change
			t.Errorf("%v\n%s\n%s", err, out, rendered)
		}
	})
}
