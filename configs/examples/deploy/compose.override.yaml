# Put your own changes to compose.yaml here. update.sh reads this file, and "new deploy" never changes it.
# Each layout has its own override file, because their services differ. For example:
#
# services:
#   holon:
#     mem_limit: 1g
#     environment: {TZ: Europe/Berlin}
