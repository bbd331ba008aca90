package main

// The interfaces of the rows.
const (
	viaMCP     = "/mcp"
	viaServer  = "Server"
	viaVirtual = "Virtual server"
	viaCLI     = "CLI"
	viaAPI     = "API"
)

// widthSections returns the rows of benchWidth. A row needs linear growth only if its input or its output grows
// with the size, or if it has to read every record.
func widthSections() []widthSection {
	const team = "--as bench#" + teamUser
	return []widthSection{{
		changes: []widthRow{
			{"First apply, with listings", viaCLI, linear, applyCompany},
			{"Create all users and groups", "SCIM", linear, provisionUsers},
		},
		repeats: []widthRow{
			{"Idle second with limits", "One node", constant, idleSecond},
			{"Small call under all rules", viaMCP, constant, smallCall(teamUser, "/mcp", "srv000__get_issue", "", anIssue)},
			{"Small call under all rules", viaServer, constant, smallCall(teamUser, "/servers/srv000/mcp", "get_issue", "", anIssue)},
			{"Small call under all rules", viaVirtual, constant, smallCall("desk-0", "/servers/desk0/mcp", "get_issue", "", anIssue)},
			{"Small call under all rules", "/mcp/only", constant, smallCall(fullUser, "/mcp/only/srv000", "srv000__get_issue", "", anIssue)},
			{"Denied call", viaMCP, constant, smallCall(teamUser, "/mcp", "srv020__get_issue", "", "not found")},
			{"New session and list, with subgroup grants", viaMCP, constant, firstList},
			{"List of all tools", viaMCP, linear, listOf(fullUser, "/mcp", "tools")},
			{"List of all resources", viaMCP, linear, listOf(fullUser, "/mcp", "resources")},
			{"List of 40 tools", viaServer, constant, listOf(teamUser, "/servers/srv000/mcp", "tools")},
			{"List of 40 tools with overrides", viaServer, constant, listOf(teamUser, "/servers/srv001/mcp", "tools")},
			{"List of 40 tools", viaVirtual, constant, listOf("desk-0", "/servers/desk0/mcp", "tools")},
			{"List of 40 tools", "/mcp/only", constant, listOf(fullUser, "/mcp/only/srv000", "tools")},
			{"Search in all tools", "/mcp/find", linear, smallCall(fullUser, "/mcp/find", "find_tools", `{"query":"export invoice"}`, "export_invoice")},

			{"Start-up", viaCLI, constant, command("version --help", "")},
			{"tools call", viaCLI, constant, command("tools call srv000__get_issue", anIssue)},
			{"tools show", viaCLI, constant, command("tools show srv000__get_issue", "")},
			{"tools find", viaCLI, linear, command("tools find export invoice", "export_invoice")},
			{"tools ls", viaCLI, linear, command("tools ls", "srv029__get_issue")},
			{"tools ls SERVER", viaCLI, constant, command("tools ls srv000", "srv000__get_issue")},
			{"tools ls --as", viaCLI, linear, command("tools ls "+team, "srv000__get_issue")},
			{"prompts get", viaCLI, constant, command("prompts get srv000__draft0", "Draft it")},
			{"resources ls", viaCLI, linear, command("resources ls", "notes/1.txt")},
			{"resources read", viaCLI, constant, command("resources read gw://srv000/file:///notes/1.txt", "A page")},
			{"upstreams ls", viaCLI, linear, command("upstreams ls --limit 1000", "srv029")},
			{"upstreams show", viaCLI, constant, command("upstreams show srv000", "")},
			{"virtual ls", viaCLI, linear, command("virtual ls", "desk4")},
			{"token ls, first page", viaCLI, constant, command("token ls", "app0")},
			{"users show", viaCLI, constant, command("users show bench#user-7", "")},
			{"guardrails test", viaCLI, constant, command("guardrails test srv000__get_issue "+team, "guard0")},
			{"status", viaCLI, linear, command("status", "n1")},
			{"doctor", viaCLI, linear, command("doctor", "n1")},
			{"top", viaCLI, linear, command("top --once", "")},
			{"auth can-i, with a subgroup grant", viaCLI, constant, command("auth can-i tools.call srv000__get_issue "+team, "role0")},
			{"auth can-i, only through a virtual server", viaCLI, constant, command("auth can-i tools.call srv000__get_issue --as bench#desk-0", "desk0")},
			{"auth who-can", viaAPI, linear, adminGet("/v1/access/who?permission=tools.call&on=srv000__get_issue", "token/app0")},
			{"auth grant", viaCLI, constant, command("auth grant reader user:bench#new-{N}", "")},
			{"export", viaCLI, linear, command("export", "srv029")},
			{"diff", viaCLI, linear, command("diff -f changed.json --owner company", "reader")},
			{"diff --impact", viaCLI, linear, command("diff -f changed.json --owner company --impact 1h", "reader")},
			{"/metrics", viaAPI, linear, adminGet("/metrics", "srv029")},
			{"Servers page", "Console", linear, consoleGet("/v1/upstreams?states=true&limit=1000")},
			{"First page of servers", "Registry", constant, userGet("/v0.1/servers?limit=20", "srv000")},

			{"Look up a userName", "SCIM", constant, scimSearch("/Users", `userName eq "user-77"`)},
			{"Look up an address", "SCIM", constant, scimSearch("/Users", `emails[type eq "work"].value eq "user-77@example.org"`)},
			{"Look up a group", "SCIM", constant, scimSearch("/Groups", `displayName eq "/org/team7/staff"`)},
		},
	}, {
		changes: []widthRow{{"First sign-in", "OAuth", constant, inOrder(command("auth grant user issuer:corp", ""), signInOnce)}},
		repeats: []widthRow{
			{"Sign-in", "OAuth", constant, signInOnce},
			{"Refresh", "OAuth", constant, refreshOnce},
			{"Servers page", "Portal", linear, portalPage("/connections/-/servers", "srv000")},
		},
	}, {
		changes: []widthRow{
			{"Apply nine more servers", viaCLI, constant, applyPayloadServers},
			{"First cache miss", viaMCP, linear, sizedResult("cached__get_issue", anIssue)},
		},
		repeats: []widthRow{
			{"Large result", viaMCP, linear, sizedResult("plain__get_issue", anIssue)},
			{"Ten large results", "Bridge", linear, bridgedResults},
			{"Cache hit", viaMCP, linear, sizedResult("cached__get_issue", "mcpraft/cache")},
			{"One literal pattern on a result", viaMCP, linear, sizedResult("literal__get_issue", anIssue)},
			{"Five ordinary patterns on a result", viaMCP, linear, sizedResult("patterns__get_issue", anIssue)},
			{"Ten guardrails with literal patterns", viaMCP, linear, sizedResult("literals__get_issue", anIssue)},
			{"Detector of secrets", viaMCP, linear, sizedResult("secrets__get_issue", anIssue)},
			{"All seven detectors", viaMCP, linear, sizedResult("detectors__get_issue", "[redacted:email]")},
			{"Large argument", viaMCP, linear, sizedArgument("plain__create_issue")},
			{"Ten conditions on a large argument", viaMCP, linear, sizedArgument("conditions__create_issue")},
			{"List of one server's tools", viaServer, linear, listOf(fullUser, "/servers/wide/mcp", "tools")},
			{"List of one server's resources", viaServer, linear, listOf(fullUser, "/servers/wide/mcp", "resources")},
			{"List of one server's prompts", viaServer, linear, listOf(fullUser, "/servers/wide/mcp", "prompts")},
		},
	}, {
		changes: []widthRow{{"upstreams add --openapi", viaCLI, linear, addRESTAPI}},
		repeats: []widthRow{
			{"List of REST tools", viaServer, linear, listOf(fullUser, "/servers/shop/mcp", "tools")},
			{"Large REST response", viaMCP, linear, sizedResult("shop__getThing0", anIssue)},
		},
	}, {
		changes: []widthRow{{"Calls that fill the encrypted audit log", viaMCP, linear, callAsUsers(usualGrants, usualEvents/usualGrants, grantedTool, "", anIssue)}},
		repeats: []widthRow{
			{"audit ls, first page", viaCLI, constant, command("audit ls", "tools.call")},
			{"audit ls --text, no match", viaCLI, linear, command("audit ls --text absent --timeout 1m", "")},
			{"calls ls --failed", viaCLI, linear, command("calls ls --failed --timeout 1m", "")},
			{"audit verify", viaCLI, linear, command("audit verify --timeout 1m", "")},
			{"audit export", viaCLI, linear, command("audit export --timeout 1m", "tools.call")},
			{"usage --by user", viaCLI, linear, command("usage --by user", "")},
			{"usage --by group", viaCLI, linear, command("usage --by group,server", "")},
			{"usage --unused", viaCLI, linear, command("usage --unused 60d", "tokens: ")},
			{"limits top", viaCLI, linear, command("limits top", "limit0")},
			{"sessions ls, first page", viaCLI, constant, command("sessions ls", "user-")},
		},
	}, {
		changes: []widthRow{
			{"Apply one more server", viaCLI, constant, applyHeldServer},
			{"Calls that need an approval", viaMCP, linear, callAsUsers(usualApprovals, 1, named("held__create_issue"), "", "approv")},
		},
		repeats: []widthRow{
			{"approvals ls", viaCLI, linear, command("approvals ls", "held__create_issue")},
			{"tasks ls", viaCLI, constant, command("tasks ls --all", "")},
		},
	}, {
		changes: []widthRow{
			{"Add a stdio server", viaCLI, constant, inOrder(command("upstreams add notes --command notes", ""), command("auth grant user anyone --on server/notes", ""))},
			{"First calls that write to homes", viaMCP, linear, callAsUsers(usualHomes, 1, named("notes__get_issue"), "", anIssue)},
		},
		repeats: []widthRow{
			{"Call that writes to a home", viaMCP, constant, smallCall("user-1", "/mcp", "notes__get_issue", "", anIssue)},
			{"upstreams files", viaCLI, linear, command("upstreams files", "notes")},
			{"Idle second with stdio servers", "One node", linear, idleSecond},
		},
	}, {
		changes: []widthRow{{"Add packages", viaCLI, linear, addPackages}},
		repeats: []widthRow{
			{"Call to a package", viaMCP, constant, smallCall(fullUser, "/mcp", "bench-0__report", "", "done")},
			{"upstreams show, of a package", viaCLI, constant, command("upstreams show bench-0", "1.0.0")},
		},
	}, {
		changes: []widthRow{{"Apply servers that fail", viaCLI, linear, addBrokenServers}},
		repeats: []widthRow{{"status with problems", viaCLI, linear, command("status", "broken")}},
	}, {
		changes: []widthRow{{"backup run", viaCLI, linear, inOrder(command("backup run --timeout 1m", ""), command("pitr label point", ""), command("pitr flush", ""))}},
		repeats: []widthRow{
			{"snapshot save", viaCLI, linear, command("snapshot save {N}.snapshot", "")},
			{"pitr restore", viaCLI, linear, command("pitr restore --to-label point --into restored{N} --config n1.yaml --yes", "")},
		},
	}, {
		changes: []widthRow{
			{"Two nodes join", "Nodes", linear, inOrder(addNode, addNode)},
			{"A node restarts", "Nodes", linear, restartLastNode},
		},
		repeats: []widthRow{{"Idle second", "Three nodes", constant, idleSecond}},
	}}
}
