package transcripts

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// aboutReviews are the sentences about definitions that change.
var aboutReviews = []sentence{
	form(`(changes|everything) of (\S+) (?:are|is) held`, func(s *stage, part []string) error {
		return s.register(record.Upstream{Alias: part[2], URL: "http://" + part[2] + "/mcp", Pin: part[1]})
	}),
	form(`(\S+) of (\S+) is (approved|rejected)`, func(s *stage, part []string) error {
		return s.judge(part[2], part[1], part[3] == "approved")
	}),
}

// judge has what an upstream lists under a name approved or rejected, as the admin API does.
func (s *stage) judge(alias, name string, approve bool) error {
	view, err := s.cluster.View()
	if err != nil {
		return err
	}
	defer view.Close()
	ctx, cancel := context.WithTimeout(s.ctx, time.Second)
	defer cancel()
	current := catalog.New(s.leader.Node, nil)
	s.running.Go(func() { _ = current.Run(ctx) })
	listed, err := current.Current(ctx)
	if err != nil {
		return err
	}
	slice, ok := listed.All.Slice(alias)
	if !ok {
		return fmt.Errorf("%s is not listed", alias)
	}
	var hashes [2][]catalog.Hash // approved, rejected
	for _, k := range catalog.AllKinds() {
		for _, i := range slice.Items(k) {
			if i.Name == name && approve {
				hashes[0] = append(hashes[0], catalog.HashOf(k, i.Raw))
			} else if i.Name == name {
				hashes[1] = append(hashes[1], catalog.HashOf(k, i.Raw))
			}
		}
	}
	next, texts, err := slice.Judge(view, hashes[0], hashes[1])
	if err != nil {
		return err
	}
	if texts != nil {
		next.Seen = &record.Seen{Key: record.SeenKey}
		next.Seen.Generation, next.Seen.Pages, err = catalog.Stage(record.SliceID{Alias: alias, Key: record.SeenKey}, texts, func(c *fsm.StagePage) (fsm.Outcome, error) {
			o, _ := s.cluster.Append(person("admin"), c)
			return o, o.Err()
		})
		if err != nil {
			return err
		}
	}
	return s.order(&fsm.ReviewItems{Review: next, IfRevision: next.Revision})
}
