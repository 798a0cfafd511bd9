// Package tools has the commands under the heading "Other tools": chaos, openapi, mcp, man and version.
//
// The mcp command has three files. mcp_tools.go lists the tools that a coding agent gets, mcp.go runs a built-in command for each tool
// call, and mcp_stream.go protects the session from invalid input.
//
// docs/reference/mcp.md shows how to add the command to an agent.
package tools
