package transcripts

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// aboutGuardrails are the sentences that create guardrails.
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
		s.cluster.Upgrade()
		return s.order(&fsm.PutObject{Object: record.Object{Kind: record.GuardrailKind.ID, Name: part[1], Spec: spec}})
	}),
}
