roost keys init
roost build edge --version 1.0.0
roost build edge --version 2.0.0
