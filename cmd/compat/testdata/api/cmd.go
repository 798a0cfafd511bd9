package cmd

import "holon/modules"

func Main(all ...modules.Module) int

type Program struct {
	Name       string
	Version    string
	Modules    []modules.Module
	Middleware modules.Middleware
}

func (Program) Main() int
