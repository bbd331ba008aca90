package serverentry

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func lineOf(l *Launch) []string {
	var spec adminapi.UpstreamSpec
	l.Describe(&spec)
	return ProgramOf(&spec)
}

func describeLaunch(l *Launch) string {
	text := strings.Join(lineOf(l), " ")
	if len(l.Env)+len(l.Secrets) > 0 {
		text += fmt.Sprint("; ", l.Env, l.Secrets)
	}
	return text
}

var convertedLines = map[string]string{
	`npx -y @a/b /srv -y`:                              "npx -y @a/b /srv -y",
	`npx @a/b@latest`:                                  "npx -y @a/b@latest",
	`/usr/bin/npx --yes=true -q -- b@^1.2`:             "npx -y b@^1.2",
	`npx -y --package=@a/b@1.0.0 serve x`:              "npx -y --package @a/b@1.0.0 serve x",
	`npx -p @a/b @a/b@1.0.0`:                           "npx -y @a/b@1.0.0",
	`cmd /c npx.cmd -y b`:                              "npx -y b",
	`uvx a --from b`:                                   "uvx a --from b",
	`uv tool run -q a==1.0`:                            "uvx a@1.0",
	`uvx a.b-c@latest`:                                 "uvx a.b-c@latest",
	`uvx --from 'a[x, y]>=1,<2' serve`:                 "uvx --from a[x,y]@>=1,<2 serve",
	`uvx --from a serve@1.0`:                           "uvx --from a@1.0 serve",
	`uvx -p python3.12.1 --prerelease=allow a[x]@1a1`:  "uvx --python 3.12 --prerelease allow a[x]@1a1",
	`uvx --with 'mcp>=1,<2,b[x,y]' -w c@1 --refresh a`: "uvx --with mcp>=1,<2 --with b[x,y] --with c==1 a",
	"npx b \\\n 'one word' \"a\\\"b\"\\ c":             `npx -y b one word a"b c`,

	`npx b postgres://u:planted@db/shop`:   "npx -y b ${SEALED_ARG_1}; map[] map[SEALED_ARG_1:postgres://u:planted@db/shop]",
	`npx b --api-key planted --port 1`:     "npx -y b --api-key ${SEALED_ARG_2} --port 1; map[] map[SEALED_ARG_2:planted]",
	`npx b --access-token=planted-value`:   "npx -y b --access-token=${SEALED_ARG_1}; map[] map[SEALED_ARG_1:planted-value]",
	`K=planted npx b --api-key '${K}'`:     "npx -y b --api-key ${K}; map[] map[K:planted]",
	`F='${HOME}/f' U='a${P}' P='${' npx b`: "npx -y b; map[F:${HOME}/f U:a${P}] map[P:${]",
}

func TestLinesBecomePackages(t *testing.T) {
	for line, want := range convertedLines {
		if l, err := ParseLine(line, nil); err != nil {
			t.Errorf("%s: %v", line, err)
		} else if got := describeLaunch(l); got != want {
			t.Errorf("%s:\n got %s\nwant %s", line, got, want)
		}
	}
}

func TestOtherLinesAreRejectedWithAFix(t *testing.T) {
	for line, want := range map[string]string{
		`node a.js`: "must start with npx or uvx", `uv run a`: "must start with", `npx -y`: "names no package", `uvx --from`: "--from has no value",
		`uvx --from git+https://planted@a.example/b b`: "Git repository", `uvx --from 'b @ https://a.example' b`: "Git repository",
		`npx github:a/b`: "Git repository", `npx a/b`: "Git repository", `npx ./b`: "path", `npx b.tgz`: "path", `npx b@npm:c`: "name in npm", `uvx .`: "path",
		`npx --registry=https://planted.example b`: "omit --registry", `npx -c planted`: "the flag -c", `uvx --env-file .env b`: "the flag --env-file",
		`npx -p a -p b c`: "several packages", `uvx --python /planted b`: "--python must be", `NODE_OPTIONS=planted npx b`: "controls the launcher",
		`npx b 'planted`: "open quote", `npx b --key <planted>`: "placeholder", `npx b | tee`: "operator",
	} {
		_, err := ParseLine(line, nil)
		if err == nil {
			t.Errorf("%s was accepted", line)
		} else if e := fault.As(err); e.Hint == "" || !strings.Contains(e.Message+e.Hint, want) || strings.Contains(e.Message+e.Hint, "planted") {
			t.Errorf("%s: %v (%s), want %q", line, err, e.Hint, want)
		}
	}
}

func TestEntriesSealWhatIsNotPublic(t *testing.T) {
	const entry = `"environmentVariables":[{"name":"ZONE"},{"name":"LEVEL","default":"${LEVEL}"},{"name":"FILE","value":"${HOME}/f"}],
		"packageArguments":[{"name":"--api-key","isRequired":true},{"valueHint":"dsn","isRepeated":true},{"name":"--dir"},{"value":"${PWD}"}]`
	e, err := Parse([]byte(npm(entry)))
	if err != nil {
		t.Fatal(err)
	}
	const args = "npx -y x@1.2.3 --api-key ${SEALED_ARG_API_KEY_1} ${SEALED_ARG_DSN_1} ${SEALED_ARG_DSN_2} --dir /srv $${PWD}; map[FILE:${HOME}/f LEVEL:$${LEVEL}] "
	first, err := e.Plan(Options{Variant: 1, Inputs: map[string]string{"ZONE": "z", "api-key": "k", "dsn": "a:b@c\nd:e@f", "dir": "/srv"}})
	if want := args + "map[SEALED_ARG_API_KEY_1:k SEALED_ARG_DSN_1:a:b@c SEALED_ARG_DSN_2:d:e@f ZONE:z]"; err != nil || describeLaunch(first.Launch) != want {
		t.Fatalf("%v: got %s", err, describeLaunch(first.Launch))
	}
	upgrade := Options{Variant: 1, Inputs: map[string]string{}, Supplied: []string{"SEALED_ARG_API_KEY_1", "SEALED_ARG_DSN_1", "SEALED_ARG_DSN_2", "ZONE"}}
	upgrade.Reuse(&first.Origin)
	if p, err := e.Plan(upgrade); err != nil || len(p.Missing()) > 0 || describeLaunch(p.Launch) != args+"map[]" {
		t.Errorf("%v: an upgrade needs %v, and has %s", err, p.Missing(), describeLaunch(p.Launch))
	}
}

func FuzzLineSurvivesItsConversion(f *testing.F) {
	for line := range convertedLines {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		l, err := ParseLine(line, nil)
		if err != nil {
			return
		}
		var spec adminapi.UpstreamSpec
		l.Describe(&spec)
		spec.Command = "runner"
		if u := spec.Record("a"); u.Validate() != nil {
			return // a node rejects it
		}
		again, err := ParseLaunch(lineOf(l))
		if err != nil || !reflect.DeepEqual(lineOf(again), lineOf(l)) {
			t.Errorf("%s became %s, and then %v, %v", line, shell.Join(lineOf(l)...), again, err)
		}
	})
}

func TestAnInvalidVariableOfALineNamesItsField(t *testing.T) {
	_, err := ParseLine("A=1 npx -y notes", []string{"B=2", "API TOKEN=planted"})
	fields := fault.As(err).Fields()
	if len(fields) != 1 || fields[0].Path != "variables[1]" {
		t.Errorf("the fields are %+v, want only variables[1]", fields)
	}
}
