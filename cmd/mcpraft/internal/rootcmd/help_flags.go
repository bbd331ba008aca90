package rootcmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// maxUngroupedFlags is the number of flags above which a command's help groups them.
const maxUngroupedFlags = 15

// A flagGroup is a section of a command's flags. A flag belongs to the first group that names it.
type flagGroup struct {
	title string
	flags string // names, separated by spaces, in the order of the help
}

// commonTitle is the title of the first group.
const commonTitle = "Common"

var (
	listGroups = []flagGroup{
		{"Output", "columns sort no-headers quiet limit after oldest"},
		{"Consistency", "consistency max-staleness min-index timeline"},
	}
	restoreGroups = []flagGroup{
		{"Destination", "into node cluster-id audit-from set"},
		{"Key", "previous-keys kit passphrase-file key-file new-keys"},
	}
	upstreamGroups = []flagGroup{
		{"Credential", "credential secret header-credential personal-key identity-header forward-header"},
		{"OAuth Login", "scope issuer client-id client-secret-file client-auth-method registration resource omit-resource audience auth-param authorize-url token-url"},
		{"Registry Entry", "source variant input input-file command-file allow-runtime-arguments"},
		{"Stdio Server", "command env-file isolation local-files home files-node downloads recovery"},
		{"Sandbox", "sandbox read write allow-host network-mode allow-partial require-sandbox"},
		{"REST API", "tag method only except all set slashes operation max-result ref-root"},
		{"Connection", "transport protocol-version session-mode request-timeout pool-size pool-overflow pool-timeout pool-keep-alive"},
		{"TLS", "server-ca server-name host-header client-cert client-key client-credential plain"},
		{"Failover", "fallback-url balance weights failover-timeout health-interval health-timeout health-threshold"},
	}
)

// flagGroups has the groups of each command. A command without an entry has listGroups.
var flagGroups = map[string][]flagGroup{
	"mcpraft audit ls": withCommon("user on action since until outcome follow", listGroups),
	"mcpraft calls ls": withCommon("failed user on since until cause follow", listGroups),
	"mcpraft credentials add": withCommon("value-file header query basic if-revision", []flagGroup{
		{"OAuth", "token-url client-id client-secret-file private-key-file issuer client-assertion scope resource audience"},
		{"TLS", "client-cert client-key"},
	}),
	"mcpraft guardrails put": withCommon("on when action detect pattern observe description file", []flagGroup{
		{"Matching", "except who in max-size taint for"},
		{"Approval", "approvals by decide-within use-within"},
		{"Notification", "notify notify-format notify-arguments notify-credential notify-url-credential"},
		{"External Check", "webhook authzen credential check-timeout on-error may-change qualified-ids"},
	}),
	"mcpraft init": withCommon("nodes public-url issuer client-id client-secret-file backup", []flagGroup{
		{"Sign-in Without a Secret", "private-key-file client-assertion-file"},
		{"Network", "trusted-proxies allow-private"},
		{"S3", "s3-endpoint s3-access-key-file s3-secret-key-file"},
		{"Stdio Servers", "packages command env"},
		{"SCIM", "scim replace-scim-token"},
	}),
	"mcpraft pitr restore":      withCommon("config latest to-time to-label to-index keep-revocations dry-run yes", restoreGroups),
	"mcpraft setup":             withCommon("dry-run move leave foreground undo bundle yes", nil),
	"mcpraft snapshot restore":  withCommon("config latest-backup backup keep-revocations dry-run yes", restoreGroups),
	"mcpraft upstreams add":     withCommon("header login env isolation from openapi print", upstreamGroups),
	"mcpraft upstreams set":     withCommon("url header login env openapi pin unset wait yes", upstreamGroups),
	"mcpraft upstreams upgrade": withCommon("to from header print wait yes", upstreamGroups),
}

// aliasUsage starts the description of a flag that is another name for a flag.
const aliasUsage = "alias for --"

func withCommon(flags string, groups []flagGroup) []flagGroup {
	return slices.Concat([]flagGroup{{commonTitle, flags}}, groups)
}

// flagSections returns the part of the help of cmd that describes its own flags. Aliases come last.
// The flags that no group names are "Other Flags", or the common flags of a command without an entry
// in flagGroups.
func flagSections(cmd *cobra.Command) string {
	var flags, aliases []*pflag.Flag
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Hidden:
		case strings.HasPrefix(f.Usage, aliasUsage):
			aliases = append(aliases, f)
		default:
			flags = append(flags, f)
		}
	})
	last := flagSection("Flag Aliases", aliases)
	if len(flags)+len(aliases) <= maxUngroupedFlags {
		return flagSection("Flags", flags) + last
	}
	groups, listed := flagGroups[cmd.CommandPath()]
	if !listed {
		groups = listGroups
	}
	var sections strings.Builder
	for _, group := range groups {
		var members []*pflag.Flag
		for name := range strings.FieldsSeq(group.flags) {
			if i := slices.IndexFunc(flags, func(f *pflag.Flag) bool { return f.Name == name }); i >= 0 {
				members = append(members, flags[i])
				flags = slices.Delete(flags, i, i+1)
			}
		}
		sections.WriteString(flagSection(group.title+" Flags", members))
	}
	if !listed {
		return flagSection(commonTitle+" Flags", flags) + sections.String() + last
	}
	return sections.String() + flagSection("Other Flags", flags) + last
}

// flagsFirst is the command whose description would push its common flags off the first screen.
const flagsFirst = "mcpraft upstreams add"

// withFlagsFirst reorders a help page: the first paragraph, the usage, the common flags, the examples, the
// flags by topic, and then the rest of the description.
func withFlagsFirst(cmd *cobra.Command, page string) string {
	_, details, _ := strings.Cut(cmd.Long, "\n\n")
	examples := "\nExamples:\n" + cmd.Example + "\n"
	common, _, _ := strings.Cut(flagSections(cmd), "\n\n")
	const global = "\nGlobal Flags:\n"
	return strings.NewReplacer(details+"\n\n", "", examples, "", common+"\n", common+"\n"+examples, global, "\nDetails:\n\n"+details+"\n"+global).Replace(page)
}

func flagSection(title string, flags []*pflag.Flag) string {
	if len(flags) == 0 {
		return ""
	}
	set := pflag.NewFlagSet(title, pflag.ContinueOnError)
	set.SortFlags = false
	for _, f := range flags {
		shown := *f
		if f.Value.Type() == "bool" {
			shown.Value = struct{ pflag.Value }{f.Value} // or pflag adds "[=true|false]" to the name
		}
		set.AddFlag(&shown)
	}
	return "\n" + title + ":\n" + set.FlagUsages()
}
