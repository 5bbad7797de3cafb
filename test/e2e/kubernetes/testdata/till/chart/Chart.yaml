apiVersion: v2
name: till
description: A chart that tries each way in which Helm can delete a claim
version: 1.0.0
