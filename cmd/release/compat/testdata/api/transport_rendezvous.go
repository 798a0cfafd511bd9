package rendezvous

func Owner(kind string, id string, nodes []string) (owner string)
