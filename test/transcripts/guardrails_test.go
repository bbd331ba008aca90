package transcripts

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// aboutGuardrails are the sentences that create guardrails, and credentials for them to detect.
var aboutGuardrails = []sentence{
	form(`guardrail (\S+) is (\{.*)`, func(s *stage, part []string) error {
		var g record.Guardrail
		if err := json.Unmarshal([]byte(part[2]), &g); err != nil {
			return err
		}
		spec, err := record.Encode(&g)
		if err != nil {
			return err
		}
		s.cluster.Announce()
		return s.order(&fsm.PutObject{Object: record.Object{Kind: record.GuardrailKind.ID, Name: part[1], Spec: spec}})
	}),
	form(`(\S+) has (a|no) credential`, func(s *stage, part []string) error {
		u := record.Upstream{Alias: part[1], URL: "http://" + part[1] + "/mcp"}
		if part[2] == "a" {
			u.SecretRef = upstreamCredential
		}
		return s.register(u)
	}),
}

const upstreamCredential = "key-0123456789"
