package service

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestAgentEscapesItsValues(t *testing.T) {
	var agent struct {
		Command []string `xml:"dict>array>string"`
		Values  []string `xml:"dict>dict>string"`
	}
	command := []string{"/a & b/mcpraft", `<"x'>`}
	err := xml.Unmarshal(launchd{dir: "/a & b"}.Definition(command, []string{"A=b=&"}), &agent)
	if err != nil || !slices.Equal(agent.Command, command) || !slices.Equal(agent.Values, []string{"b=&"}) {
		t.Fatalf("got %q, %v", agent, err)
	}
}

func TestAgentHasTimeToStopAndIsNotThrottled(t *testing.T) {
	definition := string(launchd{}.Definition(nil, nil))
	for _, want := range []string{
		"<key>ExitTimeOut</key><integer>30</integer>",
		"<key>ProcessType</key><string>Interactive</string>",
	} {
		if !strings.Contains(definition, want) {
			t.Errorf("%s is missing in:\n%s", want, definition)
		}
	}
}

// fakeLaunchctl records its arguments, and fails if its subcommand is in FAILING.
const fakeLaunchctl = `#!/bin/sh
echo "$*" >>"$0.log"
case " $FAILING " in *" $1 "*) echo "$1 failed: 5: Input/output error" >&2; exit 5 ;; esac
`

func TestAgentIsEnabledBeforeItIsLoaded(t *testing.T) {
	const (
		check = "print gui/501/node\n"
		load  = "bootout gui/501/node\n" + check + "enable gui/501/node\n" +
			"bootstrap gui/501 /home/Library/LaunchAgents/node.plist\n"
	)
	for _, c := range []struct {
		name, failing, want string
		restart, fails      bool
	}{
		{name: "loaded", want: check + "kickstart gui/501/node\n"},
		{name: "not loaded", failing: "print bootout", want: check + load},
		{name: "restart", failing: "print", restart: true, want: load},
		{name: "enable fails", failing: "print enable", restart: true, want: load},
		{name: "bootstrap fails", failing: "print bootstrap", restart: true, want: load, fails: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			launchctl := filepath.Join(t.TempDir(), "launchctl")
			if err := os.WriteFile(launchctl, []byte(fakeLaunchctl), 0o700); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", filepath.Dir(launchctl))
			t.Setenv("FAILING", c.failing)

			err := launchd{label: "node", home: "/home", uid: 501}.Start(t.Context(), c.restart)
			if got, _ := os.ReadFile(launchctl + ".log"); string(got) != c.want {
				t.Errorf("got commands:\n%swant:\n%s", got, c.want)
			}
			if (err != nil) != c.fails {
				t.Fatalf("got error %v", err)
			}
			if !c.fails {
				return
			}
			if hint := fault.As(err).Hint; !strings.Contains(hint, "Login Items") {
				t.Errorf("got hint %q", hint)
			}
			if !strings.Contains(fault.As(err).Message, "bootstrap failed: 5") {
				t.Errorf("got error %q", err)
			}
		})
	}
}
