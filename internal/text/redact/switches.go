package redact

import (
	"net/url"
	"regexp"
	"strings"
)

var (
	// switchParameter matches a query parameter that only turns something on or off.
	switchParameter = regexp.MustCompile(`^([\w.-]+)=(?i:true|false|yes|no|on|off|0|1)$`)

	// arn matches an encoded Amazon Resource Name in a path, and endpointName the name of an AgentCore endpoint.
	arn          = regexp.MustCompile(`^(?i)arn(:|%3A)aws[a-z-]*((:|%3A)[a-z0-9-]*){2}(:|%3A)\d{12}(:|%3A)([\w.:-]|%3A|%2F)+$`)
	endpointName = regexp.MustCompile(`^[A-Za-z]\w{0,47}$`)
)

// awsSelector returns the ARN or the qualifier at s in address, or "". Both only select a server on AWS.
func awsSelector(address string, s span) string {
	switch before, part := address[:s.start], address[s.start:s.end]; {
	case strings.HasSuffix(before, "/") && arn.MatchString(part):
		decoded, _ := url.PathUnescape(part) // the pattern admits only valid escapes
		return decoded
	case (strings.HasSuffix(before, "?qualifier=") || strings.HasSuffix(before, "&qualifier=")) && endpointName.MatchString(part) && !LooksRandom(part):
		return "qualifier=" + part
	}
	return ""
}

func isSwitch(parameter string) bool {
	m := switchParameter.FindStringSubmatch(parameter)
	return m != nil && sensitivityOf(m[1]) == public && !isOpaque(m[1])
}

// Switches returns the parts of addresses that cannot be secrets, such as read_only=false or an ARN.
// [Listed] masks them too, because clients of every release compare its result and write it back.
func Switches(addresses ...string) (switches []string) {
	for _, address := range addresses {
		address, _ = CutListed(address)
		u, err := url.Parse(address)
		if err != nil {
			continue
		}
		for _, s := range urlSpans(address, true) {
			if selector := awsSelector(address, s); selector != "" {
				switches = append(switches, selector)
			}
		}
		for parameter := range strings.SplitSeq(u.RawQuery, "&") {
			if isSwitch(parameter) {
				switches = append(switches, parameter)
			}
		}
	}
	return switches
}
