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

func parseText(line string) (*Launch, error) { return ParseLine(adminapi.LineSpec{Line: line}) }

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

	`env A=b npx -y b x`:                     "npx -y b x; map[] map[A:b]",
	`/usr/bin/env -i A=b C=d uvx b`:          "uvx b; map[] map[A:b C:d]",
	`export A=b && npx b`:                    "npx -y b; map[] map[A:b]",
	"export A=b\nnpx b":                      "npx -y b; map[] map[A:b]",
	`$ npx b -y # starts the server`:         "npx -y b -y",
	`PS C:\Users\ann> npx b`:                 "npx -y b",
	`bunx --bun b --read-only`:               "npx -y b --read-only",
	`bun x -p a b`:                           "npx -y --package a b",
	`pnpm --silent dlx b@1.0.0 -y`:           "npx -y b@1.0.0 -y",
	`pnpm --package=a dlx b`:                 "npx -y --package a b",
	`pnpx b x`:                               "npx -y b x",
	`yarn dlx -q b x`:                        "npx -y b x",
	`npm exec -y -- b --read-only`:           "npx -y b --read-only",
	`npm x b x -y -- --read-only -y`:         "npx -y b x --read-only -y",
	`npm exec --package=a -- b`:              "npx -y --package a b",
	`pipx run --spec a==1.0 serve x`:         "uvx --from a@1.0 serve x",
	`pipx run --no-cache a --spec`:           "uvx a --spec",
	`uv run --with a-b --python 3.10 a_b x`:  "uvx --python 3.10 a-b x",
	`uv run --no-project -w c,a[x]==1.0 a`:   "uvx --with c a[x]@1.0",
	`uv tool run --from a.b@latest a.b.exe`:  "uvx --from a.b@latest a.b",
	`UVX.EXE a.exe`:                          "uvx a",
	`cmd.exe /d /s /C npx -y b`:              "npx -y b",
	`cmd /c "npx -y b 'x' --dir C:\data"`:    `npx -y b 'x' --dir C:\data`,
	`cmd /c "set A=b && npx b"`:              "npx -y b; map[] map[A:b]",
	`"C:\Program Files\nodejs\npx.cmd" -y b`: "npx -y b",
	`C:\nodejs\npx.cmd b %USERPROFILE%\a\b`:  "npx -y b ${HOME}/a/b",
	`bash -lc 'A=b exec npx b --key "$A"'`:   "npx -y b --key ${A}; map[] map[A:b]",
	`"npx -y b x"`:                           "npx -y b x",
	`V=1.0.0 npx b@$V`:                       "npx -y b@1.0.0; map[] map[V:1.0.0]",
	"npx b ^\r\n -x `\n -y \\  -z":           "npx -y b -x -y -z",

	`F=~/f npx b ~ --db=~/a $HOME/b '${userHome}/c' 'sqlite:///${env:HOME}/d' a~/e`: "npx -y b ${HOME} --db=${HOME}/a ${HOME}/b ${HOME}/c sqlite:///${HOME}/d a~/e; map[F:${HOME}/f] map[]",
}

func TestLinesBecomePackages(t *testing.T) {
	for line, want := range convertedLines {
		if l, err := parseText(line); err != nil {
			t.Errorf("%s: %v", line, err)
		} else if got := describeLaunch(l); got != want {
			t.Errorf("%s:\n got %s\nwant %s", line, got, want)
		}
	}
}

func TestOtherLinesAreRejectedWithAFix(t *testing.T) {
	for line, want := range map[string]string{
		`node a.js`: "use its npx or uvx line", `uv run a`: "must start with", `npx -y`: "names no package", `uvx --from`: "--from has no value",
		`uvx --from git+https://planted@a.example/b b`: "Git repository", `uvx --from 'b @ https://a.example' b`: "Git repository",
		`npx github:a/b`: "Git repository", `npx a/b`: "Git repository", `npx ./b`: "path", `npx b.tgz`: "path", `npx b@npm:c`: "name in npm", `uvx .`: "path",
		`npx --registry=https://planted.example b`: "omit --registry", `npx -c planted`: "the flag -c", `uvx --env-file .env b`: "the flag --env-file",
		`npx -p a -p b c`: "several packages", `uvx --python /planted b`: "--python must be", `NODE_OPTIONS=planted npx b`: "controls the launcher",
		`npx b 'planted`: "open quote", `npx b --key <planted>`: "placeholder", `npx b | tee`: "operator",
		`npm exec b --read-only`: "after --", `npm install b`: "must start with", `uv run --with mcp mcp run planted.py`: "must start with",
		`uv run --with a python`: "must start with", `sh -c 'cd planted && npx b'`: "must start with", `npx b && planted`: "several commands",
		`npx b $(planted)`: "operator", `npx -kplanted b`: "the flag -k", `A='${PLANTED}' npx b`: "has no value", `npx a–b`: "typographic dash",
	} {
		_, err := parseText(line)
		if err == nil {
			t.Errorf("%s was accepted", line)
		} else if e := fault.As(err); e.Hint == "" || !strings.Contains(e.Message+e.Hint, want) || strings.Contains(e.Message+e.Hint, "planted") {
			t.Errorf("%s: %v (%s), want %q", line, err, e.Hint, want)
		}
	}
}

func TestALineAndItsWordsGiveTheSameResult(t *testing.T) {
	want := []string{"a b", "/my data", `c"d`, "pa$word", ""}
	fromLine, err := parseText(`npx b 'a b' /my\ data "c\"d" pa$word ''`)
	if err != nil {
		t.Fatal(err)
	}
	fromWords, err := ParseLine(adminapi.LineSpec{Words: append([]string{"npx", "b"}, want...)})
	if err != nil || !reflect.DeepEqual(fromLine, fromWords) || !reflect.DeepEqual(fromLine.Args, want) {
		t.Errorf("the line gives %+v, and its words give %+v, %v", fromLine, fromWords, err)
	}
}

func TestALineWithoutAnotherVersionRetainsTheCurrentVersion(t *testing.T) {
	for _, c := range []struct{ line, current, want string }{
		{"npx b --new", "npm:b@1.0.0", "npm:b@1.0.0"},
		{"npx b@latest", "npm:b@1.0.0", "npm:b@1.0.0"},
		{"npx b@^1", "npm:b@1.0.0", "npm:b@1.0.0"},
		{"uvx A_b", "pypi:a-b@1.0", "pypi:a-b@1.0"},
		{"npx b@2.0.0", "npm:b@1.0.0", "npm:b@2.0.0"},
		{"npx c", "npm:b@1.0.0", "npm:c"},
		{"uvx b", "npm:b@1.0.0", "pypi:b"},
	} {
		l, err := ParseLine(adminapi.LineSpec{Line: c.line, Current: c.current})
		if err != nil || l.Package != c.want {
			t.Errorf("%s for %s: got %+v, %v, want %s", c.line, c.current, l, err, c.want)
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
		l, err := parseText(line)
		if err != nil {
			return
		}
		var spec adminapi.UpstreamSpec
		l.Describe(&spec)
		spec.Command = "runner"
		if u := spec.Record("a"); u.Validate() != nil {
			return // a node rejects it
		}
		again, err := Equivalent(lineOf(l))
		if err != nil || !reflect.DeepEqual(again, lineOf(l)) {
			t.Errorf("%s became %s, and then %v, %v", line, shell.Join(lineOf(l)...), again, err)
		}
	})
}

func TestAnInvalidVariableOfALineNamesItsField(t *testing.T) {
	_, err := ParseLine(adminapi.LineSpec{Line: "A=1 npx -y notes", Variables: []string{"B=2", "API TOKEN=planted"}})
	fields := fault.As(err).Fields()
	if len(fields) != 1 || fields[0].Path != "variables[1]" {
		t.Errorf("the fields are %+v, want only variables[1]", fields)
	}
}

func TestOnlyARangeWithoutTheStoredVersionReplacesIt(t *testing.T) {
	for requested, retains := range map[string]bool{
		"npm:crm": true, "npm:crm@next": true, "npm:crm@^1": true, "pypi:crm@>=1,<2": true, "npm:crm@^2": false, "pypi:crm@>=2": false,
	} {
		current := requested[:strings.Index(requested, ":")] + ":crm@1.4.0"
		if got := RetainedVersion(requested, current); (got == current) != retains {
			t.Errorf("%s became %s", requested, got)
		}
	}
}
