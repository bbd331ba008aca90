package devnode

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
)

func TestLoginEnvironmentComesFromTheServiceManager(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only systemd has variables that change while a service runs")
	}
	dir := t.TempDir()
	const script = "#!/bin/sh\necho DISPLAY=:2; echo API_KEY=secret; echo \"XAUTHORITY=\\$'a b'\"\n"
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range LoginVariables {
		t.Setenv(name, "") // restores the variable afterward
		os.Unsetenv(name)
	}
	t.Setenv("PATH", dir)
	t.Setenv("DISPLAY", ":1")
	t.Setenv("NOTIFY_SOCKET", "@notify")
	for manager, want := range map[string][]string{"": {"DISPLAY=:1"}, "1": {"DISPLAY=:1", "DISPLAY=:2"}} {
		t.Setenv("MANAGERPID", manager)
		if got := LoginEnvironment(); !slices.Equal(got, want) {
			t.Errorf("with MANAGERPID=%s: got %q, want %q", manager, got, want)
		}
	}
}
