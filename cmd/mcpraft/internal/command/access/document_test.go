package access

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func readDocument(text string, into any) error {
	a, _, _ := clitest.NewApp()
	a.Stdin = strings.NewReader(text)
	return new(cli.Document).Read(a, "-", MaxAccessFile, into)
}

func TestEndTimesAreReadAsUsersWriteThem(t *testing.T) {
	for text, want := range map[string]string{
		"2027-03-04":                "2027-03-04T00:00:00Z",
		"2027-03-04 10:00:00Z":      "2027-03-04T10:00:00Z",
		"2027-03-04T12:00:00+02:00": "2027-03-04T10:00:00Z",
		"2027-03-04 10:00:00":       "", // no zone
		"03/04/2027":                "",
		"1970-01-01":                "", // would mean "never"
	} {
		var f AccessFile
		err := readDocument("grants:\n- expires: "+text, &f)
		if (err != nil) != (want == "") || err == nil && f.Grants[0].Expires.Time.Time().UTC().Format("2006-01-02T15:04:05Z") != want {
			t.Errorf("%s is %+v, %v; want %q", text, f.Grants, err, want)
		}
	}
}

func TestExportedRulesAreReadBack(t *testing.T) {
	for _, text := range []string{"007", "null", "!a", "a #1", "Zoë 😀", "a\tb\n", "\u2028\u0085\u007f\uffff", `"\`} {
		want := fileOf(adminapi.Access{})
		want.Blocks = []accessBlock{{Subject: "user:corp#a", Reason: text, Until: endTime{1_800_000_000_123}}}
		asJSON, _ := json.Marshal(want)
		asYAML, _ := cli.ToYAML(asJSON)
		for _, export := range [][]byte{asJSON, asYAML} {
			var got AccessFile
			if err := readDocument(string(export), &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s is read as %+v, %v", export, got, err)
			}
		}
	}
}
