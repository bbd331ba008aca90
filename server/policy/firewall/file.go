package firewall

import (
	"bytes"
	"fmt"
	"os"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/raftnode"
)

// write writes the rules to the nftables file, unless the file is already up to date. It raises the
// firewall alarm if the write fails, or if the rules need a file and none is configured.
func (f *Firewall) write(list *record.Firewall, rules *Rules) error {
	if f.c.File == "" {
		if foreign := Foreign(list); len(foreign) > 0 {
			f.node.Raise(raftnode.AlarmFirewall, fmt.Sprintf("this node does not enforce firewall %s, which only the operating system can enforce: set firewall.nft_file, as on the other nodes, and configure the system to load that file", formatRuleNumbers(foreign)))
		} else {
			f.node.Clear(raftnode.AlarmFirewall)
		}
		return nil
	}
	if err := replaceFile(f.c.File, rules.nftables()); err != nil {
		f.node.Raise(raftnode.AlarmFirewall, fmt.Sprintf("cannot write the firewall rules to firewall.nft_file: %v", err))
		return err
	}
	f.node.Clear(raftnode.AlarmFirewall)
	return nil
}

// replaceFile atomically replaces the named file with text, unless it already has that content.
func replaceFile(name string, text []byte) error {
	if old, err := os.ReadFile(name); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return durable.Replace(name, text, durable.Options{Mode: 0o644})
}

// formatRuleNumbers formats rule numbers for messages, as in "rule 3" or "rules 3 and 4". It
// abbreviates a long list.
func formatRuleNumbers(rules []int) string {
	const some = 8
	if len(rules) == 1 {
		return fmt.Sprintf("rule %d", rules[0])
	}
	text := "rules"
	for i, n := range rules {
		switch {
		case i == some:
			return fmt.Sprintf("%s and %d more", text, len(rules)-some)
		case i > 0 && i == len(rules)-1:
			text += " and"
		case i > 0:
			text += ","
		}
		text += fmt.Sprintf(" %d", n)
	}
	return text
}
