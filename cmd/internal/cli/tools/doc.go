// Package tools has the commands under the heading "Other tools": chaos, openapi, mcp, man and version.
//
// The mcp command has three files. mcp_tools.go lists the tools that a coding agent gets, mcp.go runs a built-in command for each tool
// call, and mcp_stream.go protects the session from invalid input.
//
// # Adding holon mcp to a coding agent
//
// The agent starts "holon mcp" itself, so nothing listens on a port, and no node has to run at that time. The data dir needs a full path,
// because the agent chooses the working directory. Most agents read a file such as this .mcp.json. VS Code reads .vscode/mcp.json, with
// "servers" in place of "mcpServers".
//
//	{
//	  "mcpServers": {
//	    "holon": {"type": "stdio", "command": "holon", "args": ["mcp", "--data-dir", "/srv/shop/holon-data"]}
//	  }
//	}
//
// The tools that only read are map, health, modules, requests, meter, events, event, explain, canary and why_not_ready. The flag --act
// adds retry_events, replay_events, drain, undrain, log_level and reload_routes. A tool's result is the output of the matching command.
//
// A script can pipe in one JSON-RPC message on each line. The command responds to all requests before it exits. A line that is not JSON
// gets the error -32700, and JSON that is not a message gets -32600. The session continues in both cases.
package tools
