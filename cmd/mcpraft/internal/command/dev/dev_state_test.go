package dev

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestFileFlagAcceptsOnlyAnExistingFileOrDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile("cluster.yaml", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"cluster.yaml", "."} {
		f := devFlags{file: name, restart: time.Second}
		if err := f.check(new(cobra.Command)); err != nil || f.file != filepath.Join(dir, name) {
			t.Errorf("%s: got %q, %v", name, f.file, err)
		}
	}
	for name, want := range map[string]string{"missing.yaml": "no such file", os.DevNull: "must be a regular file"} {
		f := devFlags{file: name, restart: time.Second}
		if err := f.check(new(cobra.Command)); fault.Of(err) != fault.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}

func TestFileFlagConfiguresEveryNodeForOneRun(t *testing.T) {
	dir, overrides := t.TempDir(), filepath.Join(t.TempDir(), "overrides.yaml")
	if err := os.WriteFile(overrides, []byte("state: {role: deploy, adopt: false}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, want := range []config.State{
		{Dir: "/srv/a=b, c.yaml", Role: "deploy", Adopt: true, AllowAnySecret: true},
		{Role: "deploy"},
	} {
		h := openHome(t, dir, 3)
		h.plan, h.overrides = freePlan(t, 3), overrides
		own, err := h.prepare()
		if err != nil {
			t.Fatal(err)
		}
		own.close()
		r := devRun{dataDir: h, stateDir: want.Dir}
		for _, n := range h.plan.Nodes {
			values, args := map[string][]string{}, r.arguments(n)
			for i, arg := range args[1:] {
				values[args[i]] = append(values[args[i]], arg)
			}
			loaded, err := config.Load(config.Layers{Files: values["--config"], Set: values["--set"]})
			if err != nil {
				t.Fatal(err)
			}
			if got := loaded.Config.State; got != want {
				t.Errorf("%s: got %+v, want %+v", n.ID, got, want)
			}
		}
		if err := h.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestNodesInheritVariablesForValueEnv(t *testing.T) {
	t.Setenv("CRM_KEY", "sample")
	t.Setenv("MCPRAFT_STATE__DIR", "/other")
	env := nodeEnvironment()
	if !slices.Contains(env, "CRM_KEY=sample") || slices.Contains(env, "MCPRAFT_STATE__DIR=/other") {
		t.Error("nodes must inherit CRM_KEY and must not inherit MCPRAFT_STATE__DIR")
	}
}
