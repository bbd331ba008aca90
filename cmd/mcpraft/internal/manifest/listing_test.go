package manifest

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestAServerDocumentSurvivesAnExport(t *testing.T) {
	const spec = `{"document":{"_meta":{"default":"","none":null,"on":true,"ratio":0.5,"tags":[]},"name":"com.example/notes","version":"1.10"}}`
	text, err := Format([]adminapi.Document{{Kind: "listing", Name: "notes", Spec: []byte(spec)}})
	if err != nil {
		t.Fatal(err)
	}
	set, err := Parse([]File{{Name: "export.yaml", Data: text}})
	if err != nil {
		t.Fatal(err)
	}
	if got := string(set.Documents[0].Spec); got != spec {
		t.Errorf("got %s, want %s", got, spec)
	}
}
