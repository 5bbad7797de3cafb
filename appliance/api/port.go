package api

// Port is the TCP port on which every controller serves the API. A machine that waits for its installation or its
// recovery key listens on it too, so that one rule of a firewall serves both.
const Port = 7443
