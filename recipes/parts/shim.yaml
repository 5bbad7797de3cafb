# Boots through Debian's shim, for firmware that trusts only Microsoft's keys. Each machine needs one enrollment in
# MokManager.
boot: shim
