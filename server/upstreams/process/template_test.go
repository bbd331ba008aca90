package process

import (
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

func TestSecretsReachALoaderOnlyThroughVariables(t *testing.T) {
	c := Command{
		Loader: []string{"loader"}, PersonalEnv: "KEY", Env: []string{"KEY=mine"},
		Template: &Template{Args: []string{"${URL}", "$${URL} $URL", "${KEY}"}, Env: map[string]string{"FILE": "${HOME}/a", "KEY": "shared"}},
	}
	if err := c.Fill(map[string]string{"URL": "db://u:${HOME}@h"}); err != nil {
		t.Fatal(err)
	}
	args, hidden := c.commandLine()
	want := []string{
		"KEY=mine", "FILE=" + confine.HomeMarker + "/a", "URL=db://u:${HOME}@h",
		"MCPRAFT_ARG_0=db://u:${HOME}@h", "MCPRAFT_ARG_1=${URL} $URL", "MCPRAFT_ARG_2=mine",
	}
	if got := append(c.Env, hidden...); !slices.Equal(args, c.Loader) || !slices.Equal(got, want) {
		t.Errorf("got the arguments %q and the variables %q", args, got)
	}
}

func TestFillRejectsWhatItCannotPassSafely(t *testing.T) {
	for want, c := range map[string]Command{
		"the process list would show ${URL}": {Template: &Template{Args: []string{"${HOME}", "${URL}"}}},
		"no variable GONE":                   {Template: &Template{Env: map[string]string{"A": "${GONE}"}}},
	} {
		if err := c.Fill(map[string]string{"URL": "secret"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
