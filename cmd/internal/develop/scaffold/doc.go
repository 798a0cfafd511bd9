// Package scaffold writes the files for the commands "holon new program", "holon new module" and "holon new deploy". The folder
// templates has a subfolder for each command.
//
//   - program.go creates a program from templates/new-program.
//   - holon_source.go adds holon to a program's go.mod, also for the command "holon get".
//   - module.go copies a template module from templates/new-module, which has a folder for each [ModuleKind]. These templates are real
//     packages, so that they are compiled and tested with holon. module_names.go renames the copy, and module_list.go adds it to the
//     program's list of modules.
//   - deploy.go renders templates/new-deploy. deploy_layout.go computes the replicas, secrets and connection pools for these
//     templates, and deploy_dockerfile.go the inputs of the Docker build. deploy_source.go finds what the program needs of its machine.
//     The package dockertest stands in for Docker in the tests of update.sh.
//
// # The copy of holon
//
// A new program gets a copy of holon's source. The import path holon has no address from which the go command could download it, and
// released programs depend on that path. With the copy, every clone of the program builds. The cost is about 8 MB in the program's
// repository, and that the user upgrades with "holon get" instead of "go get".
//
// The copy has no tests, and "holon get" replaces it as a whole. If "holon get" fails, the program keeps the holon that it had. After a
// switch to a repository or to --link, the user can delete third_party/holon.
//
// # The deployment files
//
// The deployment files are generated as plain YAML. The deployments, secrets and connection pools follow from the program's modules,
// and a team can read and change the result. The cost is that --force overwrites such changes unless they are in an override file, and that
// there is no Helm chart. Each layout has its own override file, because Compose rejects an override of a service that a layout lacks.
//
// holon's own systemd units are the output of the same templates, in configs/examples/deploy/systemd. The steps of an installation are in
// install.sh and not in a new program's Makefile, so that older programs get them too, and so that a server needs no make.
//
// The Compose file puts HAProxy in front of the nodes, at the cost of one more container. HAProxy follows DNS and /readyz, so that
// "docker compose up --scale" works.
package scaffold
