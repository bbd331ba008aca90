package process_test

import (
	"errors"
	"os"
	"testing"
)

func TestOnlyACompleteChangeOfEnvFilesCounts(t *testing.T) {
	volume := t.TempDir()
	update := func(value string) { // as the kubelet does
		data := t.TempDir()
		err := errors.Join(os.WriteFile(data+"/key", []byte(value), 0o600), os.Symlink(data, volume+"/..new"), os.Rename(volume+"/..new", volume+"/..data"))
		if err != nil {
			t.Fatal(err)
		}
	}
	update("first")
	if err := os.Symlink("..data/key", volume+"/key"); err != nil {
		t.Fatal(err)
	}
	c := shell("exec cat")
	c.EnvFiles = []string{"KEY=" + volume + "/key"}
	p, _ := start(t, c)
	changed := p.WatchEnvFiles()
	for _, value := range []string{"first\n", "first\n", "", "", "sec", "second"} {
		if update(value); changed() {
			t.Errorf("%q counts as a change", value)
		}
	}
	if !changed() {
		t.Error("the new value was not detected")
	}
}
