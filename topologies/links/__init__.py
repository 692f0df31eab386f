"""The impairments of links.

`impairments` describes loss, delay and rate, and `link_model` samples their effect on a packet.
`link_settings` finds the settings that apply to each link, and `precedence` combines them.
"""
