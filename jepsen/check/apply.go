package check

import "github.com/mcpraft/mcpraft/jepsen/history"

// maxDenials is the number of denials after which a call that one configuration allows must have
// passed at least once. About half of these calls arrive under that configuration.
const maxDenials = 100

// applies checks that every call and every export saw exactly one of the two configurations.
func (c *checker) applies() {
	executed := make(map[string]bool)
	for i := range c.ops {
		if o := &c.ops[i]; o.Do == history.Executed {
			executed[o.Key] = true
		}
	}
	passed, denied := make(map[string]bool), make(map[string]int) // by the configuration that allows the call
	for i := range c.ops {
		switch o := &c.ops[i]; {
		case o.Do == history.Export && o.End == history.OK && o.Result != history.ConfigA && o.Result != history.ConfigB:
			c.find("apply", "%s; the export matches neither configuration: %s", brief(o), o.Result)
		case o.Do != history.Probe:
		case o.Expect == "" && (o.End == history.OK || executed[o.Key]):
			c.find("apply", "%s; the call to %s passed, although both configurations forbid it", brief(o), o.Value)
		case o.End == history.OK:
			passed[o.Expect] = true
		case o.End == history.Rejected && c.calm(o.Call, o.Ended):
			denied[o.Expect]++
		}
	}
	for _, config := range []string{history.ConfigA, history.ConfigB} {
		if !passed[config] && denied[config] >= maxDenials {
			c.find("apply", "no call that configuration %s allows passed, and %d were denied", config, denied[config])
		}
	}
}
