package strictyaml

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

type sample struct {
	Name  string      `json:"name,omitempty"`
	Title string      `json:"title,omitempty"`
	On    []string    `json:"on,omitempty"`
	Rules []sample    `json:"rules,omitzero"`
	Pin   string      `json:"pin,omitempty"`
	Until time.Time   `json:"until,omitzero"`
	Big   int64       `json:"big,omitempty"`
	Count uint8       `json:"count,omitempty"`
	Open  *bool       `json:"open,omitempty"`
	Addr  *netip.Addr `json:"addr,omitempty"`
}

var sampleRules = Rules{EmptyLists: []string{"rules"}, Prose: []string{"title"}, Switches: []string{"pin"}}

// rejected maps a file to the start of its error.
var rejected = map[string]string{
	"name: a\ntitle: !tool.destructive":    "line 2: title starts with !",
	"title: ! tool.destructive":            "line 1: title starts with !",
	"on:\n  - a\n  - ! b":                  "line 3: on[1] starts with !",
	"on: !\n  - a":                         "line 1: on starts with !",
	"title: &a ! b\nname: *a":              "line 1: title starts with !",
	"title: !!str a":                       "line 1: title starts with !",
	"! name: a":                            "line 1: the file starts with !",
	"name: a\non:\n#  - b\n":               "line 2: on has no value",
	"on:\n-\nname: a":                      "line 2: on[0] has no value",
	"title: ~":                             "line 1: title has no value",
	"rules:\n":                             "line 1: rules has no value",
	"{\n\"on\": null}":                     "line 2: on has no value",
	"null":                                 "line 1: the file has no value",
	"on: []":                               "line 1: on is an empty list",
	"on: ['']":                             "line 1: on[0] is empty",
	"name: ' '":                            "line 1: name is empty",
	"":                                     "line 1: the file is empty",
	"---\n# nothing\n":                     "line 1: the file is empty",
	"name: a\r\n'name': b":                 "line 2: name is defined twice",
	"{\"name\": \"a\",\n\"name\": \"b\"}":  "line 2: ",
	"name: a\n---\n---\nname: b":           "line 4: the file has more than one document",
	"name: a\rtitle: M\xfcller":            "line 2: the file is not valid UTF-8",
	"n\x00":                                "line 1: the file has a zero byte",
	`{"name": "\ud83d"}`:                   "line 1: ",
	"name: a\n# b\u2028title: c":           "line 2: the file has the invisible character U+2028",
	"count: 010":                           "line 1: invalid count",
	"count: 0x10":                          "line 1: invalid count",
	"count: 1_0":                           "line 1: invalid count",
	"count: 256":                           "line 1: invalid count",
	"count: -1":                            "line 1: invalid count",
	"count: 1e-1":                          "line 1: count must be an integer",
	"big: 1.000":                           "line 1: big must be an integer",
	"big: 1.25e+01":                        "line 1: big must be an integer",
	"big: 9.007199254740992e+15":           "line 1: big must be an integer",
	"on: [a]\ntrue: [b]":                   "line 2: the file has both of the keys",
	"true: []":                             "line 1: on is an empty list",
	"{}\n{}":                               "line 1: the file has more than one document",
	"```yaml\nname: a\n```":                "line 1: the file has a Markdown code fence",
	"name:\u00a0a\ntitle: b":               "line 1: invalid YAML: only U+0020",
	"name: a\ntitle:\u00a0b\ncount: 1":     "line 2: invalid YAML: only U+0020",
	"open: yes":                            "line 1: open must be true or false",
	"name: a\naddr: nowhere":               "line 2: invalid addr",
	"title: ask in #sales":                 "line 1: title is cut off",
	"rules: [{name: é}]\nname: Tëam #2":    "line 2: name is cut off",
	"title: &more to come":                 "line 1: title starts with &",
	"on: [*__search]":                      "line 1: invalid YAML: the value starts with *",
	"rules: &a\n  - rules: *a":             "line 2: rules[0].rules is an alias of a value that contains it",
	"<<: a":                                "line 1: << must be a mapping",
	"on:\n  - a\n    - '!b'":               "line 2: on[0] continues with the next item",
	"on: [a\n  b]":                         "line 1: on[0] continues on the next line",
	"on: [a: b]":                           "line 1: on[0] must be a string",
	"name: a\nNmae: b":                     `line 2: unknown key "Nmae"`,
	"{name:secret}":                        `line 1: unknown key "name:"`,
	"name: 'a\ntitle: b\n":                 "line 1: invalid YAML",
	"rules:\n\t- name: a":                  "line 2: invalid YAML: a tab",
	"[a]: b":                               "line 1: the file has a list or a mapping as a key",
	strings.Repeat("- ", 2*maxDepth) + "a": "line 1: the file is nested",
}

func TestMisleadingFilesAreRejected(t *testing.T) {
	for text, want := range rejected {
		if err := sampleRules.Unmarshal([]byte(text), new(sample)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: error = %v, want %q", text, err, want)
		}
	}
}

// accepted maps a file to its meaning in JSON.
var accepted = map[string]string{
	"on: [007, 1.10, 010, 0x10, 1e3, 1_000, TRUE, no, 2027-03-04]": `{"on":["007","1.10","010","0x10","1e3","1_000","TRUE","no","2027-03-04"]}`,
	`{"name": 1.10, "on": [1e3]}`:                                  `{"name":"1.10","on":["1e3"]}`,
	"{\n\t\"name\"\n:\t\"\\ud83d\\ude00\\/\"}":                     `{"name":"😀/"}`,
	"\ufeff%YAML 1.2\r\n---\r\ntitle: |\r\n  é\r\n  b\r\n...\r\n":  `{"title":"é\nb\n"}`,
	"open: TRUE\ncount: 10 #10\naddr: ::1\n---\n":                  `{"count":10,"open":true,"addr":"::1"}`,
	"true: [a]\nrules: [{'true': [b]}]":                            `{"on":["a"],"rules":[{"on":["b"]}]}`,
	"name: 1e+06\ncount: 100.0\nbig: 1.234567e+06":                 `{"name":"1e+06","big":1234567,"count":100}`,
	"count: 1e1\nbig: 100.00":                                      `{"big":100,"count":10}`,
	"name: false\npin: false":                                      `{"name":"false","pin":"off"}`,
	"until: 2027-03-04 10:00:00+00:00":                             `{"until":"2027-03-04T10:00:00Z"}`,
	"{until: !!timestamp '2027-03-04 10:00:00Z'}":                  `{"until":"2027-03-04T10:00:00Z"}`,
	"!!merge <<: {name: a}":                                        `{"name":"a"}`,
	"title: ''\nrules: []":                                         `{"rules":[]}`,
	"title: a # b\nname: c#d #e":                                   `{"name":"c#d","title":"a"}`,
	"title: '!a #b' #c":                                            `{"title":"!a #b"}`,
	"title: a\tb\non:\n- c\n  d":                                   `{"title":"a\tb","on":["c d"]}`,
	"rules: [{on: [group:corp#a, https://h/?q=1]}]":                `{"rules":[{"on":["group:corp#a","https://h/?q=1"]}]}`,
	"rules:\n- &a {name: &n a, title: b}\n- {title: *n, <<: *a}":   `{"rules":[{"name":"a","title":"b"},{"name":"a","title":"a"}]}`,
	"<<: [{name: a}, {name: b, title: c}]":                         `{"name":"a","title":"c"}`,
}

func TestOrdinaryFilesKeepTheirMeaning(t *testing.T) {
	for text, want := range accepted {
		var s sample
		err := sampleRules.Unmarshal([]byte(text), &s)
		if got, _ := json.Marshal(s); err != nil || string(got) != want {
			t.Errorf("%q is %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestAliasesAreBounded(t *testing.T) {
	var text strings.Builder
	text.WriteString("a0: &a0 [x]\n")
	for i := range 40 {
		fmt.Fprintf(&text, "a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	if _, err := Parse([]byte(text.String())); err == nil || !strings.Contains(err.Error(), "expand to more than") {
		t.Errorf("error = %v", err)
	}
}

// FuzzParse checks that every error has a line in the file, and that an accepted file has the same
// values when it is converted to JSON and read again.
func FuzzParse(f *testing.F) {
	for _, seeds := range []map[string]string{rejected, accepted} {
		for text := range seeds {
			f.Add([]byte(text))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second sample
		if err := sampleRules.Unmarshal(data, &first); err != nil {
			lines := strings.Count(savedfile.UnixLines(string(data)), "\n") + 2
			if e, ok := errors.AsType[*Error](err); !ok || e.Line < 1 || e.Line > lines {
				t.Fatalf("error without a line: %v", err)
			}
			return
		}
		n, _ := Parse(data)
		text := n.AppendJSON(nil)
		if err := sampleRules.Unmarshal(text, &second); err != nil && first.Open == nil && first.Count == 0 && first.Big == 0 && first.Rules == nil {
			t.Fatalf("%s: %v", text, err) // TRUE and +1 become strings, so only files of text are compared
		} else if err == nil && first.Pin == "" && !reflect.DeepEqual(first, second) {
			t.Fatalf("%s is %+v, want %+v", text, second, first)
		}
	})
}

func FuzzMarshal(f *testing.F) {
	for _, s := range []string{"", "007", "null", "~", "<<", "-", "!a", "a #1", " a", "a\n", "\ta\n b", "a\u2028b", "\u0085", "\uffff", "\x1b", strings.Repeat("a - ", 99)} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if !utf8.ValidString(s) {
			return
		}
		var got map[string][]string
		want := map[string][]string{s: {s}}
		text, err := Marshal(want)
		if err == nil {
			err = Rules{AllowEmpty: true}.Unmarshal(text, &got)
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q is read as %q, %v", text, got, err)
		}
	})
}
