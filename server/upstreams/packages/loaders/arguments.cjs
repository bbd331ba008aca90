// Moves the arguments of a server from their variables; see process.Command.Loader.
'use strict';

for (let i = 0; `MCPRAFT_ARG_${i}` in process.env; i++) {
	process.argv.push(String(process.env[`MCPRAFT_ARG_${i}`]));
	delete process.env[`MCPRAFT_ARG_${i}`];
}
