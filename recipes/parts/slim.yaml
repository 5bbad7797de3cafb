# Removes files that edge hosts do not need.
remove:
  - /usr/share/doc/**
  - keep: /usr/share/doc/*/copyright
  - /usr/share/man/**
  - /usr/share/info/**
  - /usr/share/locale/**
  - /usr/share/lintian/**
  - /usr/share/bug/**
  - /usr/share/linda/**
  - /usr/share/gnupg/help*
  - /usr/share/bash-completion/**
  - /usr/share/zsh/**
  - /usr/share/pixmaps/**
  - /usr/share/icons/**
  - /usr/share/menu/**
  - /usr/lib/x86_64-linux-gnu/perl/**
