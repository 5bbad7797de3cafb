# tcpdump, for roost host capture.
packages: [tcpdump]
