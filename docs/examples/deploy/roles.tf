# Creates the tables, the policies and a role for each service. Each role trusts one service account of the Helm
# release tidemark in the namespace tidemark. This passes terraform plan, but has never been applied.
# Copy this file beside the folder docker, or change `source`.

variable "oidc_provider_arn" {
  description = "The IAM OIDC provider of your EKS cluster."
}

module "tidemark" {
  source = "./docker/aws"
}

locals {
  issuer = split(":oidc-provider/", var.oidc_provider_arn)[1]
  role_of_policy = {
    relay          = "tidemark-relay"
    relay_operator = "tidemark-relay"
    ingest         = "tidemark-ingest"
    fold_worker    = "tidemark-fold-worker"
    # If a projection has `emit`, add: fold_worker_emit = "tidemark-fold-worker"
  }
}

resource "aws_iam_role" "service" {
  for_each = toset(values(local.role_of_policy))
  name     = each.key
  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Action    = "sts:AssumeRoleWithWebIdentity"
      Principal = { Federated = var.oidc_provider_arn }
      Condition = { StringEquals = {
        "${local.issuer}:sub" = "system:serviceaccount:tidemark:${each.key}"
        "${local.issuer}:aud" = "sts.amazonaws.com"
      } }
    }]
  })
}

resource "aws_iam_role_policy_attachment" "service" {
  for_each   = local.role_of_policy
  role       = aws_iam_role.service[each.value].name
  policy_arn = module.tidemark.policy_arns[each.key]
}
