// Package scaffold writes new programs, modules, and the files that deploy a program. thing and plain are modules that work: they are copied
// under another name, so that what people begin with is compiled and tested here.
package scaffold
