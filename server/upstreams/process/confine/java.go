package confine

import "strings"

// withJavaProperty returns env with a default for a system property of every JVM that the program
// starts. Java ignores TMPDIR, HOME and the proxy variables. The options that env already has come
// later, and so take precedence.
func withJavaProperty(env []string, name, value string) []string {
	const options = "JAVA_TOOL_OPTIONS"
	if strings.ContainsAny(value, " \t\r\n'\"") {
		value = "'" + strings.ReplaceAll(value, "'", `'"'"'`) + "'"
	}
	return append(env, strings.TrimSpace(options+"=-D"+name+"="+value+" "+variable(env, options)))
}
