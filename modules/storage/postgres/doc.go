// Package postgres connects package storage to a PostgreSQL server. It is holon's machinery, and module authors do not need it.
//
//   - [Parse] turns a connection string into a [Config] as libpq does (address.go, parameters.go, hosts.go, tls.go).
//   - [Config.Open] opens a pool of sessions on the driver in internal/pgdriver (open.go, session.go).
//   - [KindOf] and its relatives classify the server's errors (errors.go).
//   - [Prepare] creates the role, the database and the schemas of a program (prepare.go).
//
// Each module has its own schema, which comes first in the search path of the module's sessions. A module's SQL therefore names its
// tables in the same way as on SQLite.
//
// # Differences from libpq
//
// Parameters come from the address, then from its entry in the service file, and then from the PG* variables. A parameter that libpq does
// not define, such as timezone, is sent to the server as a setting. holon follows libpq's parameters, with these exceptions:
//   - It refuses gssencmode=require, sslcrl, sslcrldir, replication, scram_client_key and scram_server_key. It also refuses requirepeer
//     with a socket, and a target_session_attrs that requests a standby or a read-only server.
//   - It ignores fallback_application_name, sslcompression, sslkeylogfile, a client_encoding other than UTF8, and the parameters for
//     Kerberos and OAuth.
//   - A connect_timeout that is missing or 0 means 5 s.
//   - load_balance_hosts=random shuffles the hosts only once, when the node starts.
//   - The setting database_timeout replaces the server's statement_timeout.
//
// TLS differs in these ways:
//   - The certificate of each server on another machine is verified, unless the address, its service or PGSSLMODE sets an sslmode.
//   - ssl=true, requiressl=1 and PGREQUIRESSL=1 mean sslmode=require. That mode verifies nothing, so the node logs a warning.
//   - Without sslrootcert, holon trusts the system's certificate authorities and ~/.postgresql/root.crt.
//   - holon reads neither ~/.postgresql/root.crl nor encrypted private keys in PKCS#8 form.
//   - verify-full always sends the host's name.
//
// holon leaves passwords out of the addresses that it prints, and warns of a password in a flag.
package postgres
