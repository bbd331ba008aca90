package redact

import (
	"net/url"
	"regexp"
	"strings"
)

// switchParameter matches a query parameter that only turns something on or off.
var switchParameter = regexp.MustCompile(`^([\w.-]+)=(?i:true|false|yes|no|on|off|0|1)$`)

// Switches returns the query parameters of addresses that cannot be secrets, such as read_only=false.
// [Listed] masks them too, because clients of every release compare its result and write it back.
func Switches(addresses ...string) (switches []string) {
	for _, address := range addresses {
		u, err := url.Parse(address)
		if err != nil {
			continue
		}
		for parameter := range strings.SplitSeq(u.RawQuery, "&") {
			if m := switchParameter.FindStringSubmatch(parameter); m != nil && sensitivityOf(m[1]) == public && !isOpaque(m[1]) {
				switches = append(switches, parameter)
			}
		}
	}
	return switches
}
