package serverentry

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/registry/pkg/model"
)

// checkAccounting enters a random subset of the inputs of each variant, and compares the plan's output
// with the entry. It returns the number of plans that were accepted.
func checkAccounting(t *testing.T, text []byte, random *rand.Rand) (accepted int) {
	t.Helper()
	e, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range e.variants {
		o := Options{Variant: v.Number, Inputs: make(map[string]string), OmitHeaders: random.IntN(4) == 0}
		first, err := e.Plan(Options{Variant: v.Number})
		if err != nil {
			continue
		}
		for i, in := range first.Inputs {
			if in.Missing || random.IntN(2) == 0 {
				o.Inputs[in.Name] = fmt.Sprintf("%d@entered", i+100)
			}
			if _, err := e.Plan(o); err != nil { // it has choices or a format, or is a part of the host
				delete(o.Inputs, in.Name)
			}
		}
		p, err := e.Plan(o)
		if err != nil || p.Account(o.Inputs) != nil {
			continue
		}
		accepted++
		sent, warnings := fmt.Sprint(p.URL, p.Program), strings.Join(p.Warnings, "\n")
		for _, s := range p.Settings {
			sent += " " + s.Name + "=" + s.Value
		}
		for name, value := range o.Inputs {
			if !strings.Contains(sent, value) {
				t.Errorf("input %s is lost in %s of %s", name, sent, text)
			}
			if p.Origin.Inputs[name] != "" && !strings.Contains(p.URL, value) {
				t.Errorf("input %s is stored for %s", name, text)
			}
		}
		var settings []model.KeyValueInput
		declared := 1 // the URL
		if v.remote != nil {
			settings = v.remote.Headers
		} else {
			variables, others := splitRuntimeArguments(v.pkg.RuntimeArguments, launchers[v.Type])
			settings, declared = slices.Concat(v.pkg.EnvironmentVariables, variables), len(others)+len(v.pkg.PackageArguments)
		}
		if len(p.Fields) != declared+len(settings) {
			t.Errorf("%+v does not account for %s", p.Fields, text)
		}
		for _, s := range settings {
			offered := slices.ContainsFunc(p.Fields, func(f Field) bool { return f.Name == s.Name && len(f.Inputs) > 0 })
			if !strings.Contains(sent, " "+s.Name+"=") && !strings.Contains(warnings, s.Name) && !offered {
				t.Errorf("%s is dropped silently from %s", s.Name, text)
			}
		}
	}
	return accepted
}

func TestGeneratedEntriesLoseNothing(t *testing.T) {
	accepted := 0
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(options ...string) string { return options[random.IntN(len(options))] }
		list := func(names ...string) string {
			var items []string
			for range random.IntN(4) {
				items = append(items, "{"+pick(names...)+pick("", `,"isRequired":true`)+pick("", `,"default":"d"`, `,"value":"fixed"`,
					`,"value":"{a}.{b}","variables":{"a":{},"b":{}}`, `,"value":"{b}-{c}","variables":{"b":{},"c":{"default":"d"}}`)+"}")
			}
			return "[" + strings.Join(items, ",") + "]"
		}
		accepted += checkAccounting(t, []byte(npm(`"environmentVariables":`+list(`"name":"A"`, `"name":"B"`, `"name":"API_KEY"`)+
			`,"packageArguments":`+list(`"name":"--x"`, `"name":"--y"`, `"type":"positional"`))), random)
		accepted += checkAccounting(t, []byte(remote("https://a.example/"+pick("mcp", "{a}"), `,"headers":`+list(`"name":"X-A"`, `"name":"X-B"`, `"name":"Accept"`))), random)
	}
	if accepted < 500 {
		t.Errorf("only %d of 1000 plans were accepted", accepted)
	}
}

func TestRealEntriesLoseNothing(t *testing.T) {
	if os.Getenv("REGISTRY_CATALOG") == "" {
		t.Skip("make registry-proof runs this test")
	}
	var catalog struct {
		Data struct{ Servers []json.RawMessage }
	}
	text, err := os.ReadFile(os.Getenv("REGISTRY_CATALOG"))
	if err != nil || json.Unmarshal(text, &catalog) != nil {
		t.Fatalf("cannot read the catalog: %v", err)
	}
	accepted := 0
	for seed := range uint64(10) {
		for _, document := range catalog.Data.Servers {
			accepted += checkAccounting(t, document, rand.New(rand.NewPCG(seed, 0)))
		}
	}
	if accepted < 800 {
		t.Errorf("only %d plans were accepted", accepted)
	}
}

func TestAnEnteredInputMustReachItsPlace(t *testing.T) {
	const positions = `"packageArguments":[{"valueHint":"source"},{"valueHint":"target"}]`
	for _, test := range []struct{ entry, inputs, want string }{
		{npm(`"packageArguments":[{"name":"--only","value":"{a}.{b}","variables":{"a":{},"b":{}}}]`), "a=1", "also needs a value for b"},
		{npm(positions), "target=b", "takes the position of source"},
		{npm(positions), "typo=b", "no such input"},
		{npm(positions), "source=a", ""},
		{npm(`"packageArguments":[{"valueHint":"source"},{"value":"--verbose"},{"valueHint":"b"}]`), "b=x", "takes the position of source"},
		{npm(`"packageArguments":[{"valueHint":"dir"},{"value":"--port"},{"valueHint":"port"}]`), "port=1", ""},
	} {
		p, err := planOf(test.entry, test.inputs)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Account(p.options.Inputs); (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestAnUpgradeRecoversArgumentsThatAreNotStored(t *testing.T) {
	const arguments = `,"packageArguments":[{"name":"--db","value":"dsn={dsn}","variables":{"dsn":{"default":"d"}}},{"valueHint":"hook","isRepeated":true}]`
	old, err := planOf(pkg("npm", "x", "1.0.0", arguments), "dsn=app:pw@tcp(db) hook=a:1\nb:2")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]map[string]string{"x": old.options.Inputs, "other": nil} {
		e, _ := Parse([]byte(pkg("npm", name, "2.0.0", arguments)))
		o := Options{Variant: 1, Inputs: make(map[string]string), AsCommand: true}
		o.Reuse(&old.Origin)
		if p, err := e.Plan(o); err != nil || len(p.Missing()) != 2 || !maps.Equal(p.Recover(old.Program), want) {
			t.Errorf("%s: %+v, %v", name, p, err)
		}
	}
}

func TestVersionsHaveTheOrderOfTheRegistry(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"1.0.0", "20250101"}: true, {"20250101", "1.0.0"}: false, {"1.9", "1.10"}: false, {"2.0", "1.9.0"}: true, {"b", "a"}: true,
		{"1.10.0", "v1.9.0"}: true, {"1.0.0-rc.1", "1.0.0"}: false, {"1", "1"}: false,
	} {
		if IsNewer(pair[0], pair[1]) != want {
			t.Errorf("IsNewer(%q) must be %t", pair, want)
		}
	}
}
