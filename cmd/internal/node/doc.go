// Package node is the process: it wires the modules, connects the parts that host them, and starts and stops all in order. node.go
// shows the whole start from top to bottom. The parts are the packages beside this one, and none of them imports it.
package node
