package modules

import "holon/modules/runtime/kernel"

// Node describes the process in which a module runs. Any constructor of a module can take it. Modules use these fields:
//   - Name is the name of the node, and Boot identifies this start of it.
//   - Program and Version are the name and the version of the binary.
//   - DataDir is the folder that holds the modules' databases, and Dir is this node's own folder below it.
//   - Roots are the certificate authorities to trust for outside services, or nil for those of the system.
//   - Ports are the node's listening addresses. To keep a URL from a client away from them, set net.Dialer.Control to Ports.Control.
//   - InDevelopment is true under holon dev and in tests. A link in a mail can then begin with the result of the method LocalURL.
type Node = kernel.Node
