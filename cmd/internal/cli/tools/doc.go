// Package tools has the remaining commands: chaos, openapi, mcp, man and version.
package tools
