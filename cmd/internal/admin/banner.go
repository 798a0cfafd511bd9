package admin

// NodeBannerPrefix begins the line with a [NodeBanner] as JSON.
const NodeBannerPrefix = "holon dev banner: "

// NodeBanner is what a node of "holon dev --split" prints in place of its banner. The command joins those of all nodes to one. It may be
// older than the nodes, so fields may be added but never removed.
type NodeBanner struct {
	// Title has the program's name and version.
	Title string `json:"title"`
	// Rows has the names and texts of the rows that apply to the whole program, if this node has the configured ports.
	Rows    [][2]string `json:"rows"`
	Modules []string    `json:"modules"`
	// Databases says where the node's modules keep their data.
	Databases []string `json:"databases"`
	AdminURL  string   `json:"admin_url"`
}
