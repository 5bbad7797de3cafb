package member

func (n *Node) AddressLost(m *Membership) bool    { return n.addressLost(m) }
func (n *Node) AddressChanged(m *Membership) bool { return n.addressChanged(m) }
