package auditsink

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// List returns each sink's progress on each chain. It includes the sinks of this node and the sinks
// that other nodes have stored cursors for.
func (s *Sinks) List(ctx context.Context) ([]adminapi.AuditSink, error) {
	k, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	list := []adminapi.AuditSink{}
	for _, o := range s.c.Sinks {
		list = append(list, adminapi.AuditSink{Name: o.Name, Type: o.Type, Required: o.Required, Chains: []adminapi.AuditSinkChain{}})
	}
	at := func(name string) *adminapi.AuditSink {
		i := slices.IndexFunc(list, func(x adminapi.AuditSink) bool { return x.Name == name })
		if i < 0 {
			i, list = len(list), append(list, adminapi.AuditSink{Name: name})
		}
		return &list[i]
	}
	for _, c := range k.cursors {
		sink := at(c.Sink)
		sink.Chains = append(sink.Chains, k.chain(&c))
	}
	for i := range list {
		for _, h := range k.heads { // add the chains from which nothing was sent
			if !slices.ContainsFunc(list[i].Chains, func(c adminapi.AuditSinkChain) bool { return c.Chain == h.Chain }) {
				list[i].Chains = append(list[i].Chains, k.chain(&record.SinkCursor{Chain: h.Chain}))
			}
		}
		slices.SortFunc(list[i].Chains, func(a, b adminapi.AuditSinkChain) int { return cmp.Compare(a.Chain, b.Chain) })
	}
	slices.SortFunc(list, func(a, b adminapi.AuditSink) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

func (k *replicatedState) chain(c *record.SinkCursor) adminapi.AuditSinkChain {
	shown := adminapi.AuditSinkChain{Chain: c.Chain, Node: c.Node, Row: c.Row, Until: adminapi.TimeAt(c.Time), Error: c.Error, Since: adminapi.TimeAt(c.Since)}
	shown.Rejected, shown.Rejection = c.Rejected, c.Rejection
	if h := k.head(c.Chain); h != nil && h.Row > c.Row {
		shown.Behind = h.Row - c.Row
	}
	return shown
}
