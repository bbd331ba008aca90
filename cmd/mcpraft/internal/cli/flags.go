package cli

import (
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// DurationVar defines a duration flag. The help omits a zero default.
func DurationVar(f *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	f.Var((*notation.Duration)(p), name, usage)
	if value == 0 {
		f.Lookup(name).DefValue = ""
	}
}

// ExpandResources splits the comma-separated values of a repeatable flag. Everything after
// resource/ is a URI, which can contain commas and is not split.
func ExpandResources(given []string) (list []string) {
	for _, text := range given {
		for more := true; more; {
			one := text
			if !strings.HasPrefix(strings.TrimPrefix(text, "!"), "resource/") {
				one, text, more = strings.Cut(text, ",")
			} else {
				more = false
			}
			list = append(list, strings.TrimSpace(one))
		}
	}
	return list
}
