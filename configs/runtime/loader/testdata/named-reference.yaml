# who delivers goods
# replace NAME: a name is up to 40 lower-case letters and digits, and begins with a letter
# each NAME needs exactly one of the groups rail, van
#suppliers:
  #NAME:
    # what is delivered
    # HOLON_SUPPLIERS_NAME_GOODS
    #goods: []
    # days between deliveries
    # HOLON_SUPPLIERS_NAME_DAYS
    #days: 7

    #rail:
      # where it stops
      # HOLON_SUPPLIERS_NAME_RAIL_STATION
      #station: central

    #van:
      #driver:
        # who drives
        # HOLON_SUPPLIERS_NAME_VAN_DRIVER_NAME
        #name: ""

      # where it drives
      # HOLON_SUPPLIERS_NAME_VAN_ROUTE, HOLON_SUPPLIERS_NAME_VAN_ROUTE_FILE
      #route: ""
      # opens the gate
      # HOLON_SUPPLIERS_NAME_VAN_PASSWORD
      #password: ""
      # file with the password
      # HOLON_SUPPLIERS_NAME_VAN_PASSWORD_FILE
      #password_file: ""
